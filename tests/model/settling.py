#!/usr/bin/env python3
"""Explicit-state model of settling: a change returns only after the other hosts have corrected their kernels' copies.

  settling.py exhaust     explore every scope completely; the invariants must hold
  settling.py mutants     disable each rule in turn; prints the shortest history that violates an invariant
  settling.py ... --only NAME,NAME

Two or three hosts share one file of one page. A write gives it the size LONG, a truncation shortens it by one, and
O_TRUNC empties it. Each host performs the actions of its scope at most once, in any order. The invariants are:

1. Once a change has returned, no host that has the file open has an older page or size. There are two exceptions. One
   is a host that was silent, until all others have heard it again. The other is a host whose own reply pinned its
   kernel during a pinning change of a host with a lower number.
2. No READ is padded with zeros below the kernel's size.
3. From every state, all calls can end without a further call, and without any step of a silent host. A host becomes
   silent when its lease has passed, so it delays nobody for longer.

The kernel behaves like Linux:

- A READ, a cached write and a writeback hold the page until their reply. A drop waits for them, and first writes a
  modified page back.
- During a truncation or an extending cached write, the size is *unstable*: no attribute reply is accepted. That begins
  before a cached write waits for the page, and ends after a truncation has dropped it.
- Writebacks queue while a truncation waits for its reply.
- The kernel applies a reply at any later time. That of a truncation sets the size that it carries. That of a write
  raises the size, and that of O_TRUNC sets it to zero, whatever has happened since.

A message is the sender's whole state, so a lost one is only a late one. A host's *life* ends with a takeover, and when
it has been silent. A host that runs is assumed to be heard within a lease, directly or through a relay.

Not modelled: permissions, write-behind, and the pages that a host's own change outdates. leases.py shows that a read
waits for all decided slots.
"""
import argparse
import sys
import time
from collections.abc import Iterator
from typing import NamedTuple

# Each rule is necessary: `mutants` finds a violation without it.
RULES = {
    # One host
    'drops':     'a round drops the page',
    'lowers':    'a round lowers the size after a truncation',
    'raises':    'a round raises the size',
    'current':   'the held reply to a truncation carries the current size',
    'applied':   'a round waits until the kernel has applied the reply to a truncation',
    'overtaken': 'a round waits for a write of its own host that ends beyond a later truncation',
    'emptied':   'a round waits for an O_TRUNC of its own host that precedes a write',
    'ordered':   'the reply to a truncation waits for a notification that raises the size',
    'short':     'a short READ waits until the size is small enough',
    'apart':     'a held READ lowers the size by itself, not in a round',
    'fails':     'a held READ fails if a call with an unstable size waits for its page',
    'opens':     'an OPEN waits for a round',
    # Between hosts
    'waits':     'a reply waits until each user of the file has settled its slot',
    'asks':      'a reply waits until each host has echoed the question',
    'announces': 'an OPEN waits until each writer has echoed the use',
    'serial':    'a message that another has overtaken is ignored',
    'distant':   'the OPEN of a distant host waits for the echo of all hosts',
    'yields':    'a pinning reply does not wait for a pinned host with a higher number',
    'higher':    'a pinning reply waits for a pinned host with a lower number',
    'pinning':   'a reply that does not pin waits for a pinned host',
    'recent':    'a host counts as pinned only by a message that it sent after applying the change',
    # Failures
    'silence':   'nobody waits for a silent host',
    'expires':   'a host that was silent discards what it has heard',
    'doubts':    'a daemon that takes over a mount settles the file',
    'listens':   'a daemon that takes over a mount holds OPENs until it has heard all hosts',
    'greeted':   'a message counts only if it echoes the current life of its receiver',
    # The exception is real
    'excused':   'a pinned host may keep an old page or size',
}
LONG = 2
NO_PAGE = -1
TRUNCATIONS = 'truncation', 'O_TRUNC'
CLOSED, ANNOUNCING, READING, OPEN = range(4)
LOCKING, SENT, HELD, REPLIED, CLEANING = range(5)
IDLE, DROP, LOWER, RAISE = range(4)
PROMPT, LATE, REORDERED = range(3)


class Call(NamedTuple):
    """A change: 'write', 'cached write', 'truncation', 'O_TRUNC' or 'writeback'."""
    kind: str
    stage: int
    slot: int = 0
    size: int = 0                    # of a truncation's reply
    is_unstable: bool = False
    beside: frozenset = frozenset()  # the hosts that were pinned since the change was decided; only for the invariant


class Message(NamedTuple):
    """Serial numbers are represented by how often the file has entered each list. 0: it is not in the list."""
    life: int = 0
    question: int = 0
    use: int = 0
    settled: int = 0
    pinned: int = -1  # if the sender is pinned, the last slot that it has applied
    echoed_life: int = 0
    echoed_question: int = 0
    echoed_use: int = 0


class Link(NamedTuple):
    """What a host knows of another."""
    heard: Message | None = Message()
    is_silent: bool = False
    delayed: Message | None = None
    is_overtaken: bool = False


class Host(NamedTuple):
    actions: tuple[str, ...]
    links: tuple[Link, ...]
    # The kernel
    opened: int
    size: int
    page: int                     # the slot at which it was read
    is_dirty: bool
    is_reading: bool = False
    call: Call | None = None      # holds the inode's lock
    writeback: Call | None = None
    # The daemon
    applied: int = 0
    settled: int = 0
    doubt: int = 0                # 1: the page and a larger size; 2: also a smaller size
    round: int = IDLE
    round_doubt: int = 0
    round_slot: int = 0
    round_size: int = 0
    life: int = 0
    questions: int = 0
    is_asking: bool = False
    uses: int = 1
    is_stopped: bool = False
    # For the invariants
    is_absent: bool = False
    page_due: int = 0             # the last returned change that the page must have
    size_due: int = 0


class State(NamedTuple):
    hosts: tuple[Host, ...]
    log: tuple[tuple[int, int], ...]  # for each slot, the host and the resulting size
    returned: int = 0
    is_padded: bool = False


class Scope(NamedTuple):
    actions: tuple[str, ...]  # of each host, separated by commas
    size: int = LONG
    closed: tuple[int, ...] = ()
    dirty: tuple[int, ...] = ()
    distant: tuple[int, ...] = ()
    network: int = PROMPT


Step = tuple[str, State, bool]  # label, next state, whether the step needs no outside cause


def put(t: tuple, i: int, value: object) -> tuple:
    return t[:i] + (value,) + t[i + 1:]


def change(st: State, i: int, **fields: object) -> State:
    return st._replace(hosts=put(st.hosts, i, st.hosts[i]._replace(**fields)))


def change_link(st: State, i: int, peer: int, **fields: object) -> State:
    links = st.hosts[i].links
    return change(st, i, links=put(links, peer, links[peer]._replace(**fields)))


def is_page_held(h: Host) -> bool:
    return h.is_reading or bool(h.writeback) or bool(h.call and h.call.kind == 'cached write' and h.call.stage != LOCKING)


def is_truncating(h: Host) -> bool:
    return bool(h.call and h.call.kind == 'truncation' and h.call.stage in (SENT, HELD, REPLIED))


def is_unstable(h: Host) -> bool:
    return bool(h.call and h.call.is_unstable)


class Model:
    def __init__(s, scope: Scope, off: tuple[str, ...] = ()):
        assert not set(off) - set(RULES), off
        s.scope, s.on = scope, {rule: rule not in off for rule in RULES}
        s.ids = range(len(scope.actions))
        s.pairs = [(i, peer) for i in s.ids for peer in s.ids if i != peer]
        hosts = tuple(Host(actions=tuple(filter(None, scope.actions[i].split(', '))), links=(Link(),) * len(s.ids),
                           opened=CLOSED if i in scope.closed else OPEN, size=scope.size, page=0, is_dirty=i in scope.dirty)
                      for i in s.ids)
        s.initial = s.exchange(State(hosts, ((-1, scope.size),)))

    # -- invariants

    def bad(s, st: State) -> str | None:
        if st.is_padded:
            return 'a READ is padded with zeros'
        for i, h in enumerate(st.hosts):
            if h.opened == OPEN and h.page != NO_PAGE and h.page < h.page_due:
                return f'host {i} has the page of slot {h.page}; slot {h.page_due} has returned'
            # While a host truncates the file, only a short READ could reveal that its size is too large.
            sizes = [size for _, size in st.log[h.size_due:]]
            is_shrinking = h.call and h.call.kind in TRUNCATIONS and h.size > min(sizes)
            if h.opened == OPEN and h.size not in sizes and not is_shrinking:
                return f'host {i} has the size {h.size}; slot {h.size_due} has returned'
        return None

    def is_quiet(s, st: State) -> bool:
        return all(h.is_stopped or not (h.call or h.writeback or h.is_reading or h.round or h.opened in (ANNOUNCING, READING))
                   for h in st.hosts)

    # -- messages

    def is_overtaken(s, st: State, h: Host) -> bool:
        """Whether a reply that carries no size will give the kernel one that a later change has outdated."""
        c = h.call
        if not c or c.kind == 'truncation' or c.stage not in (HELD, REPLIED):
            return False
        return st.log[h.applied][1] != st.log[c.slot][1] and s.on['emptied' if c.kind == 'O_TRUNC' else 'overtaken']

    def pins(s, st: State, h: Host, c: Call | None) -> bool:
        return bool(c and c.stage == HELD and (c.kind not in ('write', 'O_TRUNC') or s.is_overtaken(st, h)))

    def is_pinned(s, st: State, h: Host) -> bool:
        return s.pins(st, h, h.call) or s.pins(st, h, h.writeback)

    def message(s, st: State, i: int, to: int) -> Message:
        h = st.hosts[i]
        heard = h.links[to].heard or Message(life=-1)
        question = h.questions if h.is_asking else 0
        if h.opened == CLOSED or not (heard.question or i in s.scope.distant):
            return Message(h.life, question, 0, 0, -1, heard.life, heard.question, heard.use)
        return Message(h.life, question, h.uses, h.settled, h.applied if s.is_pinned(st, h) else -1,
                       heard.life, heard.question, heard.use)

    def deliver(s, st: State, i: int, sender: int) -> State:
        link, message = st.hosts[i].links[sender], s.message(st, sender, i)
        if st.hosts[i].is_stopped or st.hosts[sender].is_stopped or (link.heard == message and not link.is_silent):
            return st
        return change_link(st, i, sender, heard=message, is_silent=False, is_overtaken=bool(link.delayed))

    def exchange(s, st: State) -> State:
        while True:
            before = st
            for i, sender in s.pairs:
                st = s.deliver(st, i, sender)
            if st is before:
                return st

    def network(s, st: State) -> Iterator[Step]:
        for i, sender in s.pairs:
            link = st.hosts[i].links[sender]
            if (new := s.deliver(st, i, sender)) is not st:
                yield f'{i} hears {sender}', new, True
            if link.delayed and not st.hosts[i].is_stopped:
                is_ignored = link.is_overtaken and link.heard and s.on['serial']
                yield f'{i} gets the delayed message of {sender}', change_link(
                    st, i, sender, heard=link.heard if is_ignored else link.delayed, delayed=None, is_overtaken=False), True

    def answer(s, h: Host, peer: int) -> Message | None:
        """The last message of a peer, if it is valid in this life."""
        heard = h.links[peer].heard
        return heard if heard and (heard.echoed_life == h.life or not s.on['greeted']) else None

    def may_reply(s, st: State, i: int, c: Call, peer: int) -> bool:
        h = st.hosts[i]
        if h.links[peer].is_silent and s.on['silence']:
            return True
        m = s.answer(h, peer)
        if not m or (m.echoed_question != h.questions and peer not in s.scope.distant and s.on['asks']):
            return False
        if not m.use or m.settled >= c.slot or not s.on['waits']:
            return True
        return (s.on['yields'] and m.pinned >= (c.slot if s.on['recent'] else 0) and (peer > i or not s.on['higher'])
                and (s.pins(st, h, c) or not s.on['pinning']))

    def may_open(s, h: Host, i: int, peer: int) -> bool:
        if h.links[peer].is_silent and s.on['silence']:
            return True
        m = s.answer(h, peer)
        if not m:
            return not s.on['listens']
        is_asked = m.question or (i in s.scope.distant and s.on['distant'])
        return not is_asked or m.echoed_use == h.uses or not s.on['announces']

    # -- one host

    def drop(s, st: State, i: int, who: str, **then: object) -> Iterator[Step]:
        h = st.hosts[i]
        if is_page_held(h):
            return
        if h.is_dirty:
            yield f'{i}: {who} begins a writeback', change(st, i, is_dirty=False, writeback=Call('writeback', LOCKING)), True
        else:
            yield f'{i}: {who} drops the page', change(st, i, page=NO_PAGE, **then), True

    def lower(s, st: State, i: int, who: str) -> Iterator[Step]:
        h = st.hosts[i]
        if not is_unstable(h) and h.applied == len(st.log) - 1:
            yield f'{i}: {who} lowers the size', change(st, i, size=st.log[h.applied][1]), True

    def round(s, st: State, i: int) -> Iterator[Step]:
        h = st.hosts[i]
        size = st.log[h.applied][1]
        if h.round == IDLE:
            is_reply_in_flight = is_truncating(h) and h.call.stage == REPLIED and s.on['applied']
            if h.doubt and h.opened != CLOSED and not is_reply_in_flight:
                yield f'{i}: a round begins', change(st, i, round=DROP if s.on['drops'] else LOWER, doubt=0, round_doubt=h.doubt,
                                                     round_slot=h.applied), True
        elif h.round == DROP:
            yield from s.drop(st, i, 'the round', round=LOWER)
        elif h.round == LOWER:
            if h.round_doubt == 2 and h.size > size and s.on['lowers']:
                yield from s.lower(st, i, 'the round')
            elif not s.is_overtaken(st, h):
                yield f'{i}: the round reads the size {size}', change(st, i, round=RAISE, round_doubt=0, round_size=size), True
        else:
            yield f'{i}: the round raises the size, and ends', change(
                st, i, size=max(h.size, h.round_size) if s.on['raises'] else h.size, round=IDLE, settled=h.round_slot,
                round_slot=0, round_size=0), True

    def read(s, st: State, i: int) -> Iterator[Step]:
        h = st.hosts[i]
        if not h.is_reading or h.applied < len(st.log) - 1:
            return
        is_short = h.size > st.log[h.applied][1]
        if not is_short or not s.on['short']:
            yield f'{i}: the READ is answered', change(st, i, is_reading=False, page=h.applied)._replace(is_padded=is_short), True
        elif is_unstable(h) and h.call.stage in (LOCKING, CLEANING) and s.on['fails']:
            yield f'{i}: the READ fails', change(st, i, is_reading=False), True
        elif s.on['apart']:
            yield from s.lower(st, i, 'the held READ')

    def open(s, st: State, i: int) -> Iterator[Step]:
        h = st.hosts[i]
        if h.opened == ANNOUNCING and all(s.may_open(h, i, peer) for peer in s.ids if peer != i):
            yield f'{i}: the OPEN may proceed', change(st, i, opened=READING), True
        if h.opened == READING and h.applied == len(st.log) - 1 and (h.settled == h.applied and not (h.doubt or h.round) or not s.on['opens']):
            foreign = max(slot for slot in range(st.returned + 1) if st.log[slot][0] != i)
            yield f'{i}: the OPEN returns', change(st, i, opened=OPEN, page_due=foreign, size_due=st.returned), True

    def release(s, st: State, i: int, field: str, c: Call) -> State:
        """Sends a reply. The change counts as returned for the other hosts from now on."""
        pins = s.pins(st, st.hosts[i], c)
        for peer, other in enumerate(st.hosts):
            is_excused = other.is_absent or (pins and peer > i and peer in c.beside and s.on['excused'])
            if peer != i and other.opened == OPEN and not is_excused:
                st = change(st, peer, page_due=max(other.page_due, c.slot), size_due=max(other.size_due, c.slot))
        size = st.log[st.hosts[i].applied if s.on['current'] else c.slot][1] if c.kind == 'truncation' else 0
        reply = None if c.kind == 'writeback' else c._replace(stage=REPLIED, size=size, beside=frozenset())
        return change(st, i, **{field: reply})._replace(returned=max(st.returned, c.slot))

    def advance(s, st: State, i: int, field: str, c: Call) -> Iterator[Step]:
        h = st.hosts[i]
        if c.stage == LOCKING:
            if not {'cached write': is_page_held(h), 'writeback': is_truncating(h), 'truncation': h.writeback}.get(c.kind):
                sent = c._replace(stage=SENT, is_unstable=c.is_unstable or c.kind == 'truncation')
                yield f'{i}: the {c.kind} is sent', s.ask(change(st, i, **{field: sent}), i), True
        elif c.stage == SENT and not c.slot:
            size = st.log[-1][1]
            size = {'truncation': max(size - 1, 0), 'O_TRUNC': 0, 'writeback': size}.get(c.kind, LONG)
            yield f'{i}: the {c.kind} is decided: slot {len(st.log)}, size {size}', change(
                st, i, **{field: c._replace(slot=len(st.log))})._replace(log=st.log + ((i, size),)), True
        elif c.stage == HELD:
            is_raising = c.kind in TRUNCATIONS and h.round == RAISE and s.on['ordered']
            if not is_raising and all(s.may_reply(st, i, c, peer) for peer in s.ids if peer != i):
                yield f'{i}: the {c.kind} is answered', s.release(st, i, field, c), True
        elif c.stage == REPLIED and c.kind in TRUNCATIONS:
            yield f'{i}: the kernel sets the size {c.size}', change(
                st, i, size=c.size, size_due=max(h.size_due, c.slot), call=c._replace(stage=CLEANING, size=0)), True
        elif c.stage == REPLIED:
            yield f'{i}: the {c.kind} raises the size, and returns', change(st, i, size=LONG, call=None), True
        elif c.stage == CLEANING:
            yield from s.drop(st, i, f'the {c.kind}', call=None)

    def ask(s, st: State, i: int) -> State:
        h = st.hosts[i]
        return st if h.is_asking else change(st, i, is_asking=True, questions=h.questions + 1)

    def apply(s, st: State, i: int) -> Iterator[Step]:
        h = st.hosts[i]
        slot = h.applied + 1
        if slot == len(st.log):
            return
        host, size = st.log[slot]
        if host == i:
            fields = {field: c._replace(stage=HELD) for field, c in (('call', h.call), ('writeback', h.writeback)) if c and c.slot == slot}
        else:
            fields = {'doubt': max(h.doubt, 2 if size < st.log[slot - 1][1] else 1)}
        yield f'{i} applies slot {slot}', change(st, i, applied=slot, **fields), True

    def new_life(s, st: State, i: int) -> State:
        h = st.hosts[i]
        return change(st, i, life=h.life + 1, links=tuple(link._replace(heard=None) for link in h.links))

    def begin(s, st: State, i: int, action: str) -> State | None:
        """The state after a program or a failure has begun an action, if that is possible now."""
        h = st.hosts[i]
        if action in ('write', 'cached write', *TRUNCATIONS):
            call = Call(action, LOCKING, is_unstable=action == 'cached write' and h.size < LONG)
            return change(st, i, call=call) if h.opened == OPEN and not h.call else None
        if action == 'writeback':
            return change(st, i, is_dirty=False, writeback=Call(action, LOCKING)) if h.is_dirty and not is_page_held(h) else None
        if action == 'read':
            return change(st, i, is_reading=True, page=NO_PAGE) if h.opened == OPEN and not (is_page_held(h) or h.is_dirty) else None
        if action == 'open':
            return change(st, i, opened=ANNOUNCING, uses=h.uses + 1) if h.opened == CLOSED else None
        if action == 'close':
            is_used = h.call or h.is_dirty or is_page_held(h)
            return change(st, i, opened=CLOSED, page_due=0, size_due=0) if h.opened == OPEN and not is_used else None
        if action == 'end the question':
            return change(st, i, is_asking=False) if h.is_asking and not (h.call or h.writeback) else None
        if action.startswith('delay a message to '):
            to = int(action[-1])
            return None if st.hosts[to].links[i].delayed else change_link(st, to, i, delayed=s.message(st, i, to))
        if action == 'takeover':
            return change(s.new_life(st, i), i, doubt=2 if s.on['doubts'] else 0, settled=0, round=IDLE, round_doubt=0, round_slot=0,
                          round_size=0, opened=ANNOUNCING if h.opened == READING else h.opened)
        assert action == 'silence', action
        for peer in s.ids:
            st = change_link(st, peer, i, is_silent=True) if peer != i else st
        return change(st, i, is_stopped=True, is_absent=True)

    def next(s, st: State) -> Iterator[Step]:
        for i, h in enumerate(st.hosts):
            if h.is_stopped:
                yield f'{i} continues', change(s.new_life(st, i) if s.on['expires'] else st, i, is_stopped=False), False
                continue
            for k, action in enumerate(h.actions):
                if new := s.begin(st, i, action):
                    yield f'{i}: {action}', change(new, i, actions=h.actions[:k] + h.actions[k + 1:]), False
            for field, c in (('call', h.call), ('writeback', h.writeback)):
                if c:
                    yield from s.advance(st, i, field, c)
            for part in (s.apply, s.round, s.read, s.open):
                yield from part(st, i)
        if s.scope.network != PROMPT:
            yield from s.network(st)

    def complete(s, st: State) -> State:
        """Updates what follows from a step without a step of its own."""
        pinned = frozenset(i for i, h in enumerate(st.hosts) if s.is_pinned(st, h))
        for i, h in enumerate(st.hosts):
            if not h.doubt and not h.round and h.settled != h.applied:
                st = change(st, i, settled=h.applied)
            for field, c in (('call', h.call), ('writeback', h.writeback)):
                if c and c.slot and c.stage <= HELD and pinned - c.beside - {i}:
                    st = change(st, i, **{field: c._replace(beside=c.beside | pinned - {i})})
            if h.is_absent and not any(other.links[i].is_silent for other in st.hosts):
                st = change(st, i, is_absent=False)
        return s.exchange(st) if s.scope.network == PROMPT else st


def explore(m: Model) -> tuple[list[str] | None, int]:
    """Search breadth first, so that the first counterexample is a shortest one. Returns it, and the number of states."""
    states, numbers = [m.initial], {m.initial: 0}
    came: list[tuple[int, str]] = [(0, '')]
    causes: list[list[int]] = [[]]  # for each state, those that reach it by a step without an outside cause

    def history(n: int, why: str) -> list[str]:
        out = ['** ' + why]
        while n:
            n, label = came[n]
            out.append(label)
        return out[::-1]

    for n, st in enumerate(states):
        for label, to, is_internal in m.next(st):
            to = m.complete(to)
            k = numbers.setdefault(to, len(states))
            if k == len(states):
                states.append(to)
                came.append((n, label))
                causes.append([])
                if why := m.bad(to):
                    return history(k, why), len(states)
            if is_internal:
                causes[k].append(n)

    can_end = [n for n, st in enumerate(states) if m.is_quiet(st)]
    stuck = set(range(len(states))) - set(can_end)
    for n in can_end:
        for cause in causes[n]:
            if cause in stuck:
                stuck.remove(cause)
                can_end.append(cause)
    return history(min(stuck), 'a call waits forever') if stuck else None, len(states)


SCOPES = {
    'append':       Scope(('write', 'read'), size=1),
    'shrink':       Scope(('truncation', 'read, cached write'), size=LONG),
    'extend':       Scope(('truncation', 'read, cached write'), size=1),
    'overtake':     Scope(('write', 'truncation'), size=1),
    'overtaken':    Scope(('truncation', 'write'), size=1),
    'emptied':      Scope(('O_TRUNC', 'write, O_TRUNC')),
    'truncations':  Scope(('truncation', 'truncation, read')),
    'in_turn':      Scope(('cached write', 'cached write'), network=LATE),
    'writebacks':   Scope(('writeback', 'writeback'), dirty=(0, 1), network=LATE),
    'mapped':       Scope(('write', 'truncation'), dirty=(0, 1)),
    'three':        Scope(('writeback', 'truncation', ''), dirty=(0, 2)),
    'open':         Scope(('write, end the question', 'open, delay a message to 0'), closed=(1,), network=REORDERED),
    'reopen':       Scope(('write, delay a message to 1', 'close, open'), network=REORDERED),
    'distant':      Scope(('write', 'open'), closed=(1,), distant=(1,), network=LATE),
    'takeover':     Scope(('write, delay a message to 1', 'open, takeover'), size=1, closed=(1,), network=REORDERED),
    'inherited':    Scope(('truncation, takeover', 'takeover, read')),
    'silent':       Scope(('truncation', 'silence, writeback'), dirty=(1,)),
    'writer':       Scope(('write, silence', 'open'), closed=(1,), network=LATE),
}
MUTANTS = {  # disabled rule -> a scope that detects it
    'drops': 'append', 'lowers': 'shrink', 'raises': 'append', 'current': 'overtaken', 'applied': 'overtaken', 'overtaken': 'overtake',
    'emptied': 'emptied', 'ordered': 'overtake', 'short': 'shrink', 'apart': 'shrink', 'fails': 'extend', 'opens': 'open',
    'waits': 'append', 'asks': 'open', 'announces': 'open', 'serial': 'open', 'distant': 'distant', 'yields': 'writebacks',
    'higher': 'writebacks', 'pinning': 'mapped', 'recent': 'in_turn',
    'silence': 'silent', 'expires': 'writer', 'doubts': 'inherited', 'listens': 'takeover', 'greeted': 'takeover',
    'excused': 'writebacks',
}


def main() -> int:
    ap = argparse.ArgumentParser(description='Explicit-state model of settling.')
    ap.add_argument('what', choices=['exhaust', 'mutants'])
    ap.add_argument('--only', default='', help='scopes, or rules, separated by commas')
    a = ap.parse_args()
    table = SCOPES if a.what == 'exhaust' else MUTANTS
    only = [x for x in a.only.split(',') if x] or list(table)
    if unknown := [x for x in only if x not in table]:
        ap.error(f'{unknown[0]}: not one of {", ".join(table)}')
    failed = 0
    for name in only:
        start = time.process_time()
        if a.what == 'exhaust':
            history, count = explore(Model(SCOPES[name]))
            wrong, verdict = bool(history), f'{name}: {"VIOLATED" if history else "holds, complete"}'
        else:
            history, count = explore(Model(SCOPES[MUTANTS[name]], (name,)))
            wrong, verdict = not history, f'without "{RULES[name]}" [{name}, scope {MUTANTS[name]}]: {"" if history else "NOT "}caught'
        failed += wrong
        print(f'{verdict}; {count} states, {time.process_time() - start:.1f} s', flush=True)
        for i, label in enumerate(history or [], 1):
            print(f'  {i}. {label}')
    return failed > 0


if __name__ == '__main__':
    sys.exit(main())
