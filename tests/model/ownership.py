#!/usr/bin/env python3
"""Explicit-state model of exclusive quotas (node/quota/README.md), and of the volumes that use them.

  ownership.py exhaust    explore each scope completely; the invariants hold
  ownership.py mutants    disable each rule in turn; prints a shortest history that violates an invariant

Two hosts start and stop containers on one volume. Every take is forced, since the rules must hold however wrong the
opinion about the owner is. A host that is paused or cut off takes no step. A command that was sent is applied at any
later time, in any order. A caller can give up on a request, which then continues without it.

A change is first local: a dirty page, or a call that has no sequence number. It stays there after its container has
exited. It is then sent, or confirmed by write-behind. The model assumes the result of claims.py: a claim ends only after
its confirmed changes.

Invariants:
  1. No change of a container takes effect after a different host has taken the volume.
  2. No confirmed change is refused.
  3. No change is refused unless a different host has taken the volume since its container started.
"""
import sys
from collections import deque, namedtuple

RULES = {
    'owner': 'apply refuses the changes of other hosts',
    'released': 'a released quota refuses the changes of all hosts',
    'claim': 'only the owner gets a claim',
    'recall': 'the owner changes only while no other host has a claim',
    'compare': 'a take or release applies only to the generation that it names',
    'renew': 'a take by the owner also begins a new generation',
    'users': 'a host does not take the volume while one of its containers uses it',
    'drain': 'a take is sent only after the local changes',
    'flush': 'a release is sent only after the local changes',
    'order': 'a take or release applies only after the earlier changes of its host',
}

# The budgets: containers to start on each host, changes, claims, and requests that their callers give up on.
SCOPES = {
    'back': dict(starts=(2, 1), changes=2, claims=0, timeouts=0),
    'claims': dict(starts=(2, 1), changes=1, claims=1, timeouts=0),
    'late': dict(starts=(2, 1), changes=1, claims=0, timeouts=2),
    'twice': dict(starts=(2, 2), changes=1, claims=0, timeouts=0),
}

NOBODY = -1
# `is_old` exists only for the invariants: a different host has taken the volume since the container started.
Container = namedtuple('Container', 'host generation is_old')
Change = namedtuple('Change', 'host stage is_old')
Request = namedtuple('Request', 'host action generation is_sent is_awaited')
State = namedtuple('State', 'starts changes claims timeouts owner generation claimer containers pending requests',
                   defaults=(NOBODY, 0, NOBODY, (), (), ()))


def add(items, item):
    return tuple(sorted(items + (item,)))


def remove(items, item):
    at = items.index(item)
    return items[:at] + items[at + 1:]


def update(items, item, **fields):
    return add(remove(items, item), item._replace(**fields))


def outdate(items, taker):
    return tuple(sorted(item._replace(is_old=item.is_old or item.host != taker) for item in items))


def has_change(s, host, stage):
    return any(c.host == host and c.stage == stage for c in s.pending)


# Each of the following functions yields steps: a label, and the next state or the text of a violation.

def host_steps(s, host, rules):
    own = [c for c in s.containers if c.host == host]
    is_idle = not any(r.host == host and r.is_awaited for r in s.requests)
    if is_idle and s.starts[host]:
        t = s._replace(starts=tuple(n - (h == host) for h, n in enumerate(s.starts)))
        if not own or 'users' not in rules:
            request = Request(host, 'take', s.generation, False, True)
            yield 'requests a take', t._replace(requests=add(s.requests, request))
        elif own[0].generation == s.generation:
            yield 'starts a further container', t._replace(
                containers=add(s.containers, Container(host, s.generation, False)))
    for c in own:
        if s.changes:
            yield 'makes a change', s._replace(changes=s.changes - 1,
                                               pending=add(s.pending, Change(host, 'local', c.is_old)))
        if is_idle:
            release = Request(host, 'release', c.generation, False, True)
            yield 'stops a container', s._replace(containers=remove(s.containers, c),
                                                  requests=s.requests if own[1:] else add(s.requests, release))
    if s.claims and s.claimer == NOBODY and (s.owner == host or 'claim' not in rules):
        yield 'claims', s._replace(claims=s.claims - 1, claimer=host)
    if s.claimer == host and not has_change(s, host, 'confirmed'):
        yield 'loses its claim', s._replace(claimer=NOBODY)


def change_steps(s, c, rules):
    if c.stage == 'local':
        stage = 'confirmed' if s.claimer == c.host else 'sent'
        yield f'has its change {stage}', s._replace(pending=update(s.pending, c, stage=stage))
        return
    done = s._replace(pending=remove(s.pending, c))
    if s.owner == c.host or ('released' if s.owner == NOBODY else 'owner') not in rules:
        yield 'has its change applied', 'an old container changed the volume' if c.is_old else done
    elif c.stage == 'confirmed':
        yield 'has its change refused', 'a confirmed change was lost'
    else:
        yield 'has its change refused', done if c.is_old else 'the volume has not moved, but a change was refused'


def take(s, r, rules):
    generation = s.generation + (s.owner != r.host or 'renew' in rules)
    s = s._replace(owner=r.host, generation=generation, containers=outdate(s.containers, r.host),
                   pending=outdate(s.pending, r.host))
    if r.is_awaited:
        return s._replace(containers=add(s.containers, Container(r.host, generation, False)))
    return s._replace(requests=add(s.requests, Request(r.host, 'release', generation, True, False)))


def request_steps(s, r, rules):
    is_take = r.action == 'take'
    if r.is_awaited and s.timeouts:
        yield f'gives up on its {r.action}', s._replace(timeouts=s.timeouts - 1,
                                                        requests=update(s.requests, r, is_awaited=False))
    if not r.is_sent:
        if not has_change(s, r.host, 'local') or ('drain' if is_take else 'flush') not in rules:
            yield f'sends its {r.action}', s._replace(requests=update(s.requests, r, is_sent=True))
        return
    done = s._replace(requests=remove(s.requests, r))
    must_wait = ('order' in rules and has_change(s, r.host, 'sent') or
                 'recall' in rules and s.claimer not in (NOBODY, r.host if is_take else NOBODY))
    if 'compare' in rules and r.generation != s.generation:
        yield f'has its {r.action} refused', done
    elif not must_wait:
        yield f'has its {r.action} applied', (take(done, r, rules) if is_take else
                                              done._replace(owner=NOBODY, generation=s.generation + 1))


def steps(s, rules):
    sources = ([(host, host_steps(s, host, rules)) for host in range(len(s.starts))] +
               [(c.host, change_steps(s, c, rules)) for c in s.pending] +
               [(r.host, request_steps(s, r, rules)) for r in s.requests])
    return ((host, label, after) for host, source in sources for label, after in source)


def explore(scope, rules):
    """Returns a shortest history that violates an invariant, or None, and the number of states."""
    queue = deque([State(**scope)])
    origins = {queue[0]: None}
    while queue:
        s = queue.popleft()
        for host, label, after in steps(s, rules):
            if after in origins:
                continue
            origins[after] = s, host, label
            if isinstance(after, State):
                queue.append(after)
                continue
            history = ['** ' + after]
            while origins[after]:
                after, host, label = origins[after]
                history.append(f'host {host} {label}')
            return history[::-1], len(origins)
    return None, len(origins)


def holds(name, without=None):
    history, count = explore(SCOPES[name], RULES.keys() - {without})
    title = f'without {without}, scope {name}' if without else name
    print(f'{title}: {"VIOLATED" if history else "holds"}; {count} states', *history or [], sep='\n  ')
    return not history


def main():
    if sys.argv[1:] == ['exhaust']:
        return not all(holds(name) for name in SCOPES)
    if sys.argv[1:] == ['mutants']:
        return any(all(holds(name, rule) for name in SCOPES) for rule in RULES)
    return __doc__


if __name__ == '__main__':
    sys.exit(main())
