# Sets up, extends and upgrades a paxfs cluster. docs/AUTOMATION.md has the inventory and the commands.
- name: Check all hosts before any is changed
  hosts: paxfs
  tags: [always]
  become: true
  gather_facts: false
  any_errors_fatal: true
  environment: &environment
    PATH: "{{ paxfs_prefix | default('/opt/paxfs') }}/sbin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
  vars:
    ansible_pipelining: true
  tasks:
    - name: Check the feature level of each running daemon
      ansible.builtin.shell:
        # A copy from packaging/preinst, because this file must work alone. Change it there.
        cmd: |
          floor=16 floor_version=1.1.0

          # Prints /proc/PID for each daemon and holder, except those of containers and those of a user's own programs.
          processes() {
              grep -lsxE 'paxfsd|paxfs-holder' /proc/[0-9]*/comm | sed 's,/comm$,,' | while read -r path; do
                  # shellcheck disable=SC3013 # all shells have -ef
                  if [ "$path/root" -ef / ] && { [ -O "$path" ] || [ -O "$path/exe" ]; }; then echo "$path"; fi
              done
          }

          # Prints the state directory of $process: its argument if that is absolute, or else the place of its lock.
          state_of() {
              tr '\0' '\n' <"$process/cmdline" | sed -n '/^--state$/{n;p;}; s/^--state=//p' | grep '^/' && return
              for fd in "$process"/fd/*; do readlink "$fd"; done | sed -nE 's,/(holder\.)?lock$,,p' | while read -r dir; do
                  [ ! -e "$dir/config" ] || printf '%s\n' "$dir"
              done
          } 2>/dev/null

          # Prints a line unless the daemon of $state may be upgraded. Only its status can tell, because the file "config" has
          # the next feature level before the cluster rises. A daemon of this version reports the floor, or that it is migrating.
          print_obstacle() {
              report=$(timeout 20 paxfs status --json --state "$state" 2>/dev/null </dev/null) || true
              level=$(printf '%s\n' "$report" | sed -n 's/.*"level": \([0-9][0-9]*\).*/\1/p')
              case $report in
              *'"code": "migrating"'*) return ;;
              *'"membership": '*) ;;
              *) printf '%s\n' "the daemon of $state does not respond, so its feature level is unknown" && return ;;
              esac
              [ "${level:-1}" -lt $floor ] || return 0
              case $report in
              *'"membership": {"version": 0,'*) cause="does not have the state of its cluster yet, so its feature level is unknown" ;;
              *) cause="runs at feature level ${level:-1}" ;;
              esac
              printf '%s\n' "the daemon of $state $cause"
          }

          obstacles() {
              for process in $(processes); do state_of || true; done | sort -u | while read -r state; do print_obstacle; done
          }

          check_level() (
              for process in $(processes); do # an installation from source may be outside PATH
                  [ ! -O "$process" ] || ! program=$(readlink "$process/exe") || PATH=$PATH:${program%/*}
              done
              deadline=$(($(date +%s) + 10)) # for a daemon that is starting or stopping
              while found=$(obstacles) && echo "$found" | grep -q 'is unknown$' && [ "$(date +%s)" -lt $deadline ]; do
                  sleep 1
              done
              [ -n "$found" ] || return 0
              sed 's/^/paxfs: /' >&2 <<END
          nothing was changed, because this version cannot upgrade a running cluster below feature level $floor, and
          $found
          Upgrade in one of two ways:
          - Stop paxfs on all hosts with paxfs stop. Install this version on all hosts, and then run paxfs start on all hosts.
          - Without a stop: first upgrade all hosts to paxfs $floor_version, and let the feature level rise to $floor with
            paxfs upgrade finish. Then repeat this installation.
          For a state directory other than /var/lib/paxfs, add --state DIR to these commands.
          END
              ! echo "$found" | grep -q 'is unknown$' ||
                  echo "paxfs: If paxfs upgrade shows feature level $floor on another host, repeat the installation when this host" \
                      "works. Or run paxfs stop on this host only, install, and run paxfs start." >&2
              return 1
          )
          check_level || ! echo "paxfs: With Ansible, install $floor_version with the playbook of that version. After a stop" \
              "of all hosts, this playbook installs and starts them with --tags upgrade." >&2
      register: level
      changed_when: false
      failed_when: false  # the failure would print the whole script, so the next task reports it

    - name: Refuse a running cluster whose feature level is too low
      ansible.builtin.fail: {msg: "{{ level.stderr_lines | default([], true) or level.msg }}"}
      when: level.rc | default(1) != 0

- name: Set up paxfs
  hosts: paxfs
  become: true
  gather_facts: false
  any_errors_fatal: true
  environment: *environment
  vars:
    ansible_pipelining: true  # keeps the secrets out of temporary files on the hosts
    member_name: "{{ paxfs_name | default(inventory_hostname) }}"
    is_arbiter: "{{ paxfs_arbiter | default(false) | bool }}"
    addresses: --listen {{ paxfs_address }} {{ '--advertise ' ~ paxfs_advertise if paxfs_advertise is defined else '' }}
    members: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('host.stdout_lines', 'contains', 'member')
                 | map(attribute='inventory_hostname') | list }}"
    joins: "{{ (members | length > 0 or is_arbiter) and inventory_hostname not in members }}"
    started: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('status.stdout', 'defined')
                 | map(attribute='inventory_hostname') | list }}"
    statuses: "{{ started | map('extract', hostvars, ['status', 'stdout']) | map('from_json') | list }}"
    # This host changes the cluster, which an arbiter cannot do.
    manager: "{{ started | map('extract', hostvars) | rejectattr('host.stdout_lines', 'contains', 'arbiter')
                 | map(attribute='inventory_hostname') | first | default('') }}"
  tasks:
    - name: Examine the host
      ansible.builtin.shell: |
        listed() { findmnt --fstab --mountpoint "$1" >/dev/null; }
        if listed /var/lib/paxfs && ! mountpoint -q /var/lib/paxfs ||
           { listed {{ paxfs_mount | quote }} && [ ! -e /var/lib/paxfs/config ]; }; then
          echo "/var/lib/paxfs is missing: mount its disk, or remove the outdated entry from /etc/fstab" >&2
          exit 1
        fi
        if command -v paxfsd >/dev/null && [ ! -e "$(cat /etc/paxfs-archive 2>/dev/null)/.paxfs-incomplete" ]; then
          echo installed
        fi
        if [ -e /var/lib/paxfs/members ]; then echo member; fi
        if [ -e /var/lib/paxfs/config ] && ! grep -qx joined=1 /var/lib/paxfs/config; then echo founder; fi
        if grep -qsx arbiter=1 /var/lib/paxfs/config; then echo arbiter; fi
        has_type() { findmnt --mountpoint {{ paxfs_mount | quote }} --types "$@" >/dev/null; }
        if ! has_type fuse.paxfs && ! { has_type autofs && has_type paxfs,fuse.paxfs --fstab; } &&
           ls -A {{ paxfs_mount | quote }}/ 2>/dev/null | grep -qvxF PAXFS-IS-NOT-MOUNTED-HERE; then
          echo occupied
        fi
        grep -s ^name= /var/lib/paxfs/config || true
      register: host
      changed_when: false

    - name: Compare the member with the inventory
      vars:
        stored_name: "{{ host.stdout_lines[-1] | replace('name=', '') }}"
        stored_arbiter: "{{ 'arbiter' in host.stdout_lines }}"
      ansible.builtin.fail:
        msg: This host is already a member, with another name or role. In the inventory, give {{ inventory_hostname }}
             the variables paxfs_name={{ stored_name }} paxfs_arbiter={{ stored_arbiter | lower }}
      when: inventory_hostname in members and (stored_name != member_name | string or stored_arbiter != is_arbiter)

    - name: Refuse to mount over files
      ansible.builtin.fail:
        msg: "{{ paxfs_mount }} is not empty, and the mount would hide its files. Move them to another directory,
              repeat the playbook, and then copy them into the mount."
      when: not is_arbiter and 'occupied' in host.stdout_lines

    - name: Require the advertised port  # init and join have different defaults
      ansible.builtin.fail: {msg: "paxfs_advertise has no port. Write it as ADDRESS:PORT."}
      when: paxfs_advertise is defined and paxfs_advertise is not search(':[0-9]+$')

    - name: Require distinct names  # a replacement would remove the member of the other host
      vars:
        names: "{% for name in groups.paxfs %}{{ hostvars[name].paxfs_name | default(name) }} {% endfor %}"
      ansible.builtin.fail: {msg: "Two hosts have the same member name. Give each its own paxfs_name."}
      when: names.split() | unique | length != groups.paxfs | length

    - name: Refuse to create a cluster by mistake
      ansible.builtin.assert:
        that: members | length > 0 or
              (paxfs_create | default(false) | bool and ansible_play_hosts | length == groups.paxfs | length)
        fail_msg: No host of this run is a member. Omit --limit; for a new cluster, add -e paxfs_create=true.
        quiet: true

    - name: Check the key  # no_log would hide a failed lookup
      ansible.builtin.assert: {that: paxfs_key | length == 64, quiet: true}

    - when: "'installed' not in host.stdout_lines"  # an upgrade here would restart all daemons at the same time
      vars: {next_step: start}
      block: &install
        - name: Copy the package
          ansible.builtin.copy: {src: "{{ paxfs_package }}", mode: "644",
                                 dest: "/var/cache/paxfs.{{ 'tar.gz' if paxfs_package.endswith('gz') else 'deb' }}"}
          register: copied
        - name: Install the package
          ansible.builtin.apt: {deb: "{{ copied.dest }}"}
          when: copied.dest.endswith('deb')
        - name: Install the archive
          throttle: 1  # completing an interrupted installation restarts the daemon
          ansible.builtin.shell: |
            set -e
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            tar -xzf {{ copied.dest | quote }} -C "$folder"
            PAXFS_NEXT={{ next_step }} sh "$folder"/*/install \
              {{ '--prefix ' + paxfs_prefix | quote if paxfs_prefix is defined else '' }} \
              {{ '--replace-package' if replaces_package | default(false) | bool else '' }}
          when: copied.dest.endswith('gz')

    - name: Create the cluster, or start a stopped member
      ansible.builtin.command:
        # An arbiter is no founder, but is in a member's list. On a member, --listen could change the address.
        cmd: paxfs init --name {{ member_name }} --key-file -
             {{ addresses if paxfs_advertise is defined and inventory_hostname not in members else '' }} --cluster
             {% for name in groups.paxfs
                if inventory_hostname in members or not hostvars[name].paxfs_arbiter | default(false) | bool %}{{
             hostvars[name].paxfs_name | default(name) }}={{
             hostvars[name].paxfs_advertise | default(hostvars[name].paxfs_address) }}{{
             '' if loop.last else ',' }}{% endfor %}
        stdin: "{{ paxfs_key }}"
      when: not joins
      register: init
      changed_when: init.rc == 0 and 'nothing was changed' not in init.stdout
      failed_when: false  # no_log would hide the cause, so the next task reports it
      no_log: true

    - name: Report a failure of paxfs init
      ansible.builtin.fail:
        msg: "{{ 'This host is a member, so first compare the inventory with paxfs member ls. ' ~
                 (init.stderr or init.msg) | regex_replace('; if you no longer need it.*', '')
                 if inventory_hostname in members else init.stderr or init.msg }}"
      when: not joins and init.rc != 0

    - name: Show the warnings of paxfs init
      vars:
        lines: "{{ init.stderr_lines + init.stdout_lines | select('match', 'WARNING') | list }}"
      ansible.builtin.debug: {msg: "{{ lines }}"}
      when: not joins and lines | length > 0

    - name: Wait for a quorum
      ansible.builtin.command: paxfs status --json
      when: not joins
      register: status
      until: (status.stdout | from_json).participating | default(false)
      retries: &retries "{{ paxfs_wait | default(300) | int // 5 }}"
      changed_when: false
      failed_when: not (status.stdout | from_json).participating | default(false)

    - name: Refuse members of different clusters
      ansible.builtin.fail: {msg: The hosts are in different clusters. Run paxfs status on each.}
      when: statuses | map(attribute='cluster_id') | unique | length > 1

    - when: joins
      throttle: 1
      vars:
        previous: "{{ statuses[0].members | selectattr('name', 'eq', member_name | string) | list }}"
        replaces: "{{ previous | length > 0 }}"
      block:
        - name: Require a member that can invite
          ansible.builtin.fail: {msg: No member of this run stores the files. Include one in the inventory and --limit.}
          when: not manager

        - name: Refuse a host that could not join
          ansible.builtin.fail: {msg: "paxfs init has run on this host. Run paxfs stop, and move /var/lib/paxfs aside."}
          when: "'founder' in host.stdout_lines"

        - name: Refuse to replace a member by mistake
          ansible.builtin.fail:
            msg: This member has no state. If that is lost permanently, add -e paxfs_replace={{ inventory_hostname }}.
          when: replaces and inventory_hostname not in (paxfs_replace | default('')).split(',')

        - name: Refuse to change the role of a member
          ansible.builtin.fail:
            msg: A replaced member keeps its role. In the inventory, set paxfs_arbiter={{ (not is_arbiter) | lower }}.
          when: replaces and previous[0].arbiter | default(false) != is_arbiter

        - name: Invite the host
          ansible.builtin.command:
            cmd: paxfs member {{ 'replace ' ~ member_name if replaces else 'add' }} {{ member_name }} --json
                 {{ '--arbiter' if is_arbiter and not replaces else '' }}
          delegate_to: "{{ manager or inventory_hostname }}"  # Ansible 2.19 needs one even for a skipped task
          register: invitation
          failed_when: false
          no_log: true

        - name: Join the cluster
          ansible.builtin.command:
            cmd: paxfs join {{ addresses }} --token-file -
            stdin: "{{ (invitation.stdout | from_json).token }}"
          when: invitation.rc == 0
          register: join
          failed_when: false
          no_log: true

        - name: Report a failure to join
          ansible.builtin.fail: {msg: "{{ join.stderr | default(invitation.stderr) }}"}
          when: invitation.rc != 0 or join.rc != 0

    - &mount
      name: Mount the filesystem, also at each boot
      ansible.builtin.command:  # "defaults" drops the options that the inventory no longer has
        cmd: paxfs mount {{ paxfs_mount | quote }} --update-fstab
             {{ '-o defaults,' ~ paxfs_mount_options | quote if paxfs_mount_options | default('') else '' }}
      when: not is_arbiter
      register: mount
      changed_when: "'is already mounted' not in mount.stdout or 'already has' not in mount.stdout"

    - name: Show the warnings of paxfs join and paxfs mount
      vars:
        lines: "{{ join.stderr_lines | default([]) + join.stdout_lines | default([]) | select('match', 'WARNING') | list
                   + mount.stderr_lines | default([]) }}"
      ansible.builtin.debug: {msg: "{{ lines }}"}
      when: lines | length > 0

    - &wait
      name: Wait until the host works
      ansible.builtin.command: paxfs status --wait 5
      register: health
      until: health.rc in [0, 1]  # 1 is degraded, as with an overdue backup
      retries: *retries
      delay: 0
      changed_when: false
      failed_when: health.rc not in [0, 1]

    - name: Schedule snapshots
      ansible.builtin.command: paxfs snapshot schedule {{ paxfs_snapshots }} --json
      when: inventory_hostname == manager
      register: schedule
      changed_when: schedule.rc == 0 and (schedule.stdout | from_json).changed

# No other host may stop while a member is down. A cluster that has stopped entirely needs no such care.
- name: Start the members whose package was removed, or upgrade a stopped cluster
  hosts: paxfs
  tags: [never, upgrade]
  become: true
  gather_facts: false
  any_errors_fatal: true
  environment: *environment
  vars:
    ansible_pipelining: true
    next_step: start
    is_arbiter: "{{ 'arbiter' in installation.stdout_lines }}"
    replaces_package: &replaces_package "{{ 'package' in installation.stdout_lines and paxfs_package.endswith('gz') }}"
  tasks:
    - name: Examine the installation
      ansible.builtin.shell: |
        if ! command -v paxfsd >/dev/null && [ ! -e /var/lib/paxfs/config ]; then
          echo "This host is not a member. First run the playbook without --tags upgrade." >&2
          exit 1
        fi
        is_stopped() { ! paxfs status --json --state /var/lib/paxfs 2>/dev/null | grep -q '"membership"'; }
        if [ -e /var/lib/paxfs/config ] && is_stopped; then echo stopped; fi
        if ! command -v paxfsd >/dev/null || { [ -e /var/lib/paxfs/was-removed ] && is_stopped; }; then
          echo removed
        elif [ -f /usr/sbin/paxfsd ] && [ ! -L /usr/sbin/paxfsd ]; then
          echo package
        fi
        if grep -qsx arbiter=1 /var/lib/paxfs/config; then echo arbiter; fi
      register: installation
      changed_when: false

    - name: Note whether all hosts have stopped
      ansible.builtin.set_fact:
        all_stopped: "{{ ansible_play_hosts | map('extract', hostvars, ['installation', 'stdout_lines'])
                         | select('contains', 'stopped') | list | length == groups.paxfs | length }}"

    - when: all_stopped | bool or 'removed' in installation.stdout_lines
      block:
        - block: *install
        - name: Start the daemon, also at each boot  # a purge has disabled it, and has removed its entry in /etc/fstab
          ansible.builtin.shell: systemctl enable paxfsd; paxfs start --state /var/lib/paxfs
        - *mount

    - when: all_stopped | bool
      block: [*wait]

- name: Upgrade and reboot one host at a time
  hosts: paxfs
  tags: [never, upgrade]
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  environment: *environment
  vars:
    ansible_pipelining: true
    next_step: reboot  # which also replaces a daemon that refuses to restart
    replaces_package: *replaces_package
    quorum: "{{ (status.stdout | from_json).membership }}"
    is_complete: "{{ status.rc in [0, 1] and quorum.voters_up == quorum.voters and quorum.can_lose > 0
                     and 'member_not_working' not in status.stdout }}"
  tasks:
    - name: Skip a cluster that was upgraded while it was stopped
      ansible.builtin.meta: end_host
      when: all_stopped | bool

    - name: Require that all voters work, and that one may fail
      ansible.builtin.command: paxfs status --json
      register: status
      until: is_complete
      retries: *retries
      changed_when: false
      failed_when: not is_complete

    - name: Wait until the other hosts can spare this one for the change to the archive
      ansible.builtin.command: paxfs status --can-stop --wait {{ paxfs_wait | default(300) }}
      when: replaces_package | bool
      changed_when: false

    - block: *install

    - name: Wait until the other hosts can spare this one
      ansible.builtin.command: paxfs status --can-stop --wait {{ paxfs_wait | default(300) }}
      changed_when: false

    - name: Reboot
      ansible.builtin.reboot:

    - *wait

- name: Check the hosts
  hosts: paxfs
  tags: [upgrade]  # without "never", it also follows the first play
  become: true
  gather_facts: false
  environment: *environment
  vars:
    ansible_pipelining: true
  tasks:
    - name: Run paxfs doctor
      ansible.builtin.command: paxfs doctor
      register: doctor
      changed_when: false
      failed_when: false

    - name: Show the report of paxfs doctor  # all of it, because a passed check can have advice too
      ansible.builtin.debug: {msg: "{{ doctor.stdout_lines + doctor.stderr_lines }}"}
