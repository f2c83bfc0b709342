#!/bin/bash
# Stands in for the login to a hypervisor: a shell with the prompt that fence_virsh asks for, and a virsh.
# shellcheck disable=SC2317,SC2329 # the shell below calls it
virsh() { /run/lab/fence/services.py virsh "$@"; }
export -f virsh
PS1='[EXPECT]# ' exec bash --noprofile --norc
