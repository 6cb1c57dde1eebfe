# Written by `orchestrator init`. Check that it matches your cluster.
# `orchestrator schema inventory` lists every key.
{% for sentence in it.left_out %}
# Left out: {{ sentence|comment }}
{% endfor %}

format: 1
cluster: {{ it.cluster|name|yaml }}   # you type this name to confirm a restore
distribution: {{ it.distribution }}{{ '   # etcd is ' ~ it.etcd if it.etcd else '' }}{{ '   # a guess: ' ~ it.guess if it.guess else '' }}

policies:
  # A restore of etcd does not change persistent volumes. `none` leaves them as they are. `pause` waits for you while
  # all masters are down, so that you can restore the volumes.
  volumes: none
  workers:
{% if restart == "services" %}
    restart: services   # restarts kubelet; `reboot` reboots each machine, without a drain
{% else %}
    restart: if-needed   # restarts kubelet if it is slow to catch up; `reboot` reboots each machine, without a drain
{% endif %}
{% if batch != 1 %}
    # Pods keep running through a restore. A rollback restarts them too, so a batch must be a share that you can spare.
    batch: {{ batch }}   # with `reboot`, choose less
{% endif %}
{% if max_failures %}
    max_failures: {{ max_failures }}   # a few dead workers do not halt the others' restart
{% endif %}
{% if it.login.user or it.login.port or it.key %}

defaults:   # SSH login settings; the others come from your ssh_config
{% if it.login.user %}
  user: {{ it.login.user|yaml }}
{% endif %}
{% if it.login.port %}
  port: {{ it.login.port }}
{% endif %}
{% if it.key %}
  key: {{ it.key|yaml }}
{% endif %}
{% endif %}
{% for group, hosts in it.groups %}

{{ group }}:{{ {"masters": "   # every host with an etcd member", "api_servers": "   # hosts with an API server but no etcd member"}.get(group, "") }}
  hosts:
{% for host in hosts %}
    {{ host.name|name|yaml }}: {{ host|flow }}
{% endfor %}
{% endfor %}
