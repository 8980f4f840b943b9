- name: Run a pair of brokers
  hosts: brokers
  become: true
  vars:
    partner: "{{ groups.brokers | difference([inventory_hostname]) | first }}"
    report: "--jq .changed {{ '--dry-run' if ansible_check_mode else '' }}"
  gather_facts: false
  tasks:
    - name: Join the other node
      ansible.builtin.command: mqadmin cluster join broker@{{ partner }} --timeout 5m {{ report }}
      check_mode: false
      register: result
      changed_when: result.stdout == 'true'

    - name: Wait for the pair
      ansible.builtin.command: mqadmin cluster wait --members 2 --timeout 5m
      changed_when: false

    - name: Apply the users, groups and sinks
      ansible.builtin.command:
        cmd: mqadmin apply -f - --prune --format api {{ '--dry-run' if ansible_check_mode else '' }}
        stdin: "{{ lookup('file', 'cluster.yaml') }}"
      check_mode: false
      register: result
      changed_when: (result.stdout | from_json).changed

    - name: Name the deleted entries
      ansible.builtin.debug:
        msg: "{{ 'would delete' if ansible_check_mode else 'deleted' }} {{ item.kind }} {{ item.name }}"
      loop: "{{ (result.stdout | from_json).differences | default([]) | selectattr('action', 'eq', 'delete') }}"

    - name: Install the configuration
      ansible.builtin.copy:
        src: cluster/{{ inventory_hostname }}/broker.conf
        dest: /etc/mqadmin/broker.conf
        group: mqadmin
        mode: "0640"
      notify: Restart

  handlers:
    # One task, because Ansible finishes a task on all hosts before it begins the next.
    - name: Restart
      ansible.builtin.shell: >
        mqadmin node safe-to-stop --reserve --wait --timeout 30m &&
        systemctl restart mqadmin &&
        mqadmin cluster wait --members 2 --timeout 30m
