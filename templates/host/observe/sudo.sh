# Reports the rules that decide whether sudo logs transferred files. Changes nothing.
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/sudo_facts.sh" %}
sudo_facts
