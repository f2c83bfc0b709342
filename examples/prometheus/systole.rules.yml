---
# Alerting rules for Prometheus. They expect a scrape job named "systole".
groups:
  - name: systole
    rules:
      - alert: SystoleDaemonDown
        expr: up{job="systole"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not answer."
      - alert: SystoleNoQuorum
        expr: systole_quorate == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no quorum."
      - alert: SystoleNodeLost
        expr: |
          max without (instance, state) (systole_member{state=~"lost|off"})
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is lost or switched off."
      - alert: SystoleNodeFenced
        expr: |
          max without (instance) (increase(
            systole_fencing_total{action!="on",result="confirmed"}[15m]
          )) > 0
        labels:
          severity: warning
        annotations:
          summary: "The cluster has fenced a node."
      - alert: SystoleFencingFailed
        expr: |
          max without (instance) (increase(
            systole_fencing_total{result!="confirmed"}[15m]
          )) > 0
        labels:
          severity: critical
        annotations:
          summary: "A fencing action has failed or proved nothing."
      - alert: SystoleResourceFailed
        expr: max without (instance) (systole_fail_count) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.resource }} has failed on {{ $labels.node }}."
      - alert: SystoleStorageFailing
        expr: systole_storage_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk."
      - alert: SystoleLinkDown
        expr: systole_link_up == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Link {{ $labels.link }} to {{ $labels.peer }} is down."
      - alert: SystoleFencingPaused
        expr: max without (instance) (systole_fencing_paused) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Fencing of {{ $labels.node }} is paused."
      - alert: SystoleFenceDevicePaused
        expr: max without (instance) (systole_fence_device_paused) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Fence device {{ $labels.device }} is out of service."
      - alert: SystoleFenceDeviceBarred
        expr: max without (instance) (systole_fence_device_barred) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.device }} may not fence {{ $labels.node }}."
      - alert: SystoleResourceDown
        expr: max without (instance) (systole_resource_down) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.resource }} runs nowhere."
      - alert: SystoleCopyUnhealthy
        expr: min without (instance) (systole_copy_healthy) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The copy of {{ $labels.resource }} on {{ $labels.node }} needs attention."
