---
# For `promtool test rules`. In each test, all is well for five minutes.
rule_files:
  - systole.rules.yml
tests:
  - interval: 1m
    input_series:
      - series: up{instance="alpha",job="systole"}
        values: "1x5 0x5"
    alert_rule_test:
      - alertname: SystoleDaemonDown
        eval_time: 4m
      - alertname: SystoleDaemonDown
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: "alpha"
              job: "systole"
            exp_annotations:
              summary: alpha does not answer.
  - interval: 1m
    input_series:
      - series: systole_quorate{instance="alpha"}
        values: "1x5 0x5"
    alert_rule_test:
      - alertname: SystoleNoQuorum
        eval_time: 4m
      - alertname: SystoleNoQuorum
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: "alpha"
            exp_annotations:
              summary: alpha has no quorum.
  - interval: 1m
    input_series:
      - series: systole_member{instance="alpha",node="beta",state="lost"}
        values: "_x5 1x5"
    alert_rule_test:
      - alertname: SystoleNodeLost
        eval_time: 4m
      - alertname: SystoleNodeLost
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              node: "beta"
            exp_annotations:
              summary: beta is lost or switched off.
  - interval: 1m
    input_series:
      - series: >-
          systole_fencing_total{
          instance="alpha",action="reboot",result="confirmed"}
        values: "0x5 1x5"
    alert_rule_test:
      - alertname: SystoleNodeFenced
        eval_time: 4m
      - alertname: SystoleNodeFenced
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              action: "reboot"
              result: "confirmed"
            exp_annotations:
              summary: The cluster has fenced a node.
  - interval: 1m
    input_series:
      - series: >-
          systole_fencing_total{
          instance="alpha",action="off",result="failed"}
        values: "0x5 1x5"
    alert_rule_test:
      - alertname: SystoleFencingFailed
        eval_time: 4m
      - alertname: SystoleFencingFailed
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              action: "off"
              result: "failed"
            exp_annotations:
              summary: A fencing action has failed or proved nothing.
  - interval: 1m
    input_series:
      - series: >-
          systole_fail_count{
          instance="alpha",node="beta",resource="web"}
        values: "_x5 1x5"
    alert_rule_test:
      - alertname: SystoleResourceFailed
        eval_time: 4m
      - alertname: SystoleResourceFailed
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              node: "beta"
              resource: "web"
            exp_annotations:
              summary: web has failed on beta.
  - interval: 1m
    input_series:
      - series: systole_storage_failing{instance="alpha"}
        values: "0x5 1x5"
    alert_rule_test:
      - alertname: SystoleStorageFailing
        eval_time: 4m
      - alertname: SystoleStorageFailing
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: "alpha"
            exp_annotations:
              summary: alpha cannot write to its disk.
  - interval: 1m
    input_series:
      - series: systole_link_up{instance="alpha",peer="beta",link="0"}
        values: "1x5 0x5"
    alert_rule_test:
      - alertname: SystoleLinkDown
        eval_time: 4m
      - alertname: SystoleLinkDown
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: "alpha"
              peer: "beta"
              link: "0"
            exp_annotations:
              summary: Link 0 to beta is down.
  - interval: 1m
    input_series:
      - series: systole_fencing_paused{node="beta"}
        values: "0x5 1x20"
    alert_rule_test:
      - alertname: SystoleFencingPaused
        eval_time: 4m
      - alertname: SystoleFencingPaused
        eval_time: 24m
        exp_alerts:
          - exp_labels:
              severity: warning
              node: "beta"
            exp_annotations:
              summary: Fencing of beta is paused.
  - interval: 1m
    input_series:
      - series: systole_fence_device_paused{device="bmc"}
        values: "0x5 1x20"
    alert_rule_test:
      - alertname: SystoleFenceDevicePaused
        eval_time: 4m
      - alertname: SystoleFenceDevicePaused
        eval_time: 24m
        exp_alerts:
          - exp_labels:
              severity: warning
              device: "bmc"
            exp_annotations:
              summary: Fence device bmc is out of service.
  - interval: 1m
    input_series:
      - series: systole_fence_device_barred{device="bmc",node="beta"}
        values: "_x5 1x20"
    alert_rule_test:
      - alertname: SystoleFenceDeviceBarred
        eval_time: 4m
      - alertname: SystoleFenceDeviceBarred
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              device: "bmc"
              node: "beta"
            exp_annotations:
              summary: bmc may not fence beta.
  - interval: 1m
    input_series:
      - series: systole_resource_down{resource="web"}
        values: "0x5 1x20"
    alert_rule_test:
      - alertname: SystoleResourceDown
        eval_time: 4m
      - alertname: SystoleResourceDown
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              resource: "web"
            exp_annotations:
              summary: web runs nowhere.
  - interval: 1m
    input_series:
      - series: systole_copy_healthy{instance="alpha",node="beta",resource="db"}
        values: "1x5 0x10"
    alert_rule_test:
      - alertname: SystoleCopyUnhealthy
        eval_time: 9m
      - alertname: SystoleCopyUnhealthy
        eval_time: 12m
        exp_alerts:
          - exp_labels:
              severity: warning
              node: "beta"
              resource: "db"
            exp_annotations:
              summary: The copy of db on beta needs attention.
