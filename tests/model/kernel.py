#!/usr/bin/env python3
"""Explicit-state model of the rules in fs/fuse/cache/kcache.h (Python 3.11 standard library).

  kernel.py exhaust     explore every scope completely; the invariants must hold
  kernel.py mutants     disable each rule in turn; prints the shortest history that violates an invariant
  kernel.py ... --only NAME,NAME

Host H has a caching kernel, and "another host" stands for all others. The tree has a directory D with the names x and z
(in some scopes z is in a directory E), and a file a, initially named x. Two facts come from leases.py: a slot is
decided only after H has acknowledged it or H's read lease has ended, and a new lease begins only when H has applied
everything proposed. A decided slot counts as visible immediately. H acknowledges as early as the rules allow.

At most two GETATTRs, one LOOKUP (or READDIRPLUS) and one change by a process of H are in progress. The kernel may
process a reply at any later time, and its timeout starts then. A path walk needs valid attributes of the directory or
a GETATTR reply, and may use a dentry at any later time (`passed`). A descriptor can read attributes at any time.

Time advances in ticks. A lease, and therefore each timeout, ends with the next tick unless it is renewed.

A host may claim D (claims.py) and change it by write-behind. The model appends these changes to the log immediately.
If another host holds the claim, H learns of them only when that host yields, and reads nothing in D until then. A
change of H is visible when its call returns, or when a process of H reads its result.

`chown a` stands for every change that the kernel checks without refreshing the attributes: the owner, the ACL, and the
setuid, setgid and sticky bits.

Not modelled: file data, listings, more than one hard link, directory renames, mounts below D, discarded write-behind
changes, and `chown a` under a claim.
"""
import argparse
import sys
import time
from collections.abc import Iterator
from typing import NamedTuple

# Each rule is necessary: `mutants` finds a violation without it.
RULES = {
    # Invalidation
    'recorded':     'a grant is recorded before the read is checked against pending commands',
    'stays':        'the record of a grant outlives its timeout, because the reply may be processed late',
    'dir':          'a command that changes names invalidates the attributes of their directory',
    'behind':       'a command that changes names invalidates the attributes of their inodes',
    'own':          "this host's commands invalidate attributes too",
    'arrived':      'a command is acknowledged only after an inode in flight to the kernel has arrived and been invalidated',
    'early':        'a lease that ends early invalidates all attributes first',
    'natural':      'a lease that is not renewed invalidates all attributes first',
    'swept':        'a daemon that takes over a mount invalidates all attributes first',
    'foreign':      "another host's claim invalidates the attributes of the directory",
    'files':        "another host's claim invalidates the attributes of the files in the directory",
    'write_behind': 'a write-behind change invalidates the attributes that it touches',
    # Gate
    'blocks':       'a change to a cached name blocks its directory',
    'through':      'a block lasts until the kernel has invalidated the dentry or finished its own change',
    'returned':     'a GETATTR ends the block of a local change only if it comes from the same thread, after the call',
    'bounded':      'a block ends when the changed dentries have expired',
    'moved':        'a local rename records the new name',
    'mistaken':     'a local rename invalidates the new name if the kernel had a stale source',
    'alias':        'an inode whose previous name may still be cached gets an alias node ID',
    'skipped':      'installing a snapshot blocks the directories whose names differ',
    'takeover':     'a daemon that takes over a mount blocks all directories until the earlier dentries have expired',
    'entries':      "another host's claim blocks the directory until its dentries are invalidated",
    'shut':         'a write-behind change to a cached name blocks its directory',
    'owner':        "another host's chown blocks the parent until the dentry expires",
    # Restraint
    'lease':        'no timeout exceeds the read lease',
    'known':        'GETATTR grants attributes only if the current name of the inode is recorded',
    'links':        'the attributes of a file with several names are not granted',
    'accepted':     'a SETATTR reply grants nothing, because the kernel accepts it even after an invalidation',
    'others':       "no other reply grants a blocked directory's attributes",
    'quiet':        'a busy directory grants no dentries',
    'between':      'a read that overlaps a write-behind change grants nothing',
    'received':     'attributes are granted only if the kernel already has them (modelled for the owner)',
    'overlap':      "another host's chown makes the parent busy for longer than an earlier LOOKUP waits",
    # Assumptions about the kernel
    'prompt':       'a process receives a dentry before the lease under which it was granted ends',
    'evicted':      'the kernel discards attributes requested before it evicted the inode (Linux 6.14)',
}
LEASE_TICKS = 1            # ticks
BUSY = 2            # ticks without a change after which a directory is quiet
D, E, A = 0, 1, 2   # inodes
X, Z = 0, 1         # names


CLAIM_COMMANDS = 'claim D', 'yield'


class Tree(NamedTuple):
    """The state of the store. Attributes are represented by the slot of their last change."""
    names: tuple[str, str] = ('a', '')
    attrs: tuple[int, int, int] = (0, 0, 0)
    linked: bool = False  # a has a second name, in another directory
    owner: int = 0        # the slot of the last chown of a


SENT, READ, CHECKED, REPLIED = range(4)
FIND_X, FIND_Z, MAY_D, MAY_E, SEND, MAKE, WAIT, DONE, SAME = range(9)


class Getattr(NamedTuple):
    """A GETATTR request."""
    stage: int = SENT
    seen: int = 0     # the decided slot when the request was sent
    accepted: bool = True
    value: int = 0
    ticks: int = 0
    version: int = 0  # at stage READ: the value of Model.version()
    reveals: int = 0  # the hidden write-behind change that the reply reveals
    owner: int = 0


class Lookup(NamedTuple):
    """A LOOKUP or READDIRPLUS request."""
    name: int
    locks: bool             # a first lookup holds the directory's lock; a revalidation does not
    entry: int | None       # the current name of the revalidated dentry; None: it is gone
    stage: int = SENT
    accepted: int = 1       # 1: the kernel accepts the attributes; 0: only for a new inode; -1: never
    inode: str = ''
    value: int = 0
    ticks: int = 0
    attr_ticks: int = 0
    reveals: int = 0
    owner: int = 0
    overlaps: bool = False  # a chown invalidated a after the request was sent


class Call(NamedTuple):
    """A change by a process of H. It holds the locks of the directories whose names it changes."""
    kind: str
    stage: int
    slot: int = 0
    ticks: int = 0
    found: str = ''       # rename: the inode of the old name
    cached: bool = False  # `found` came from the dentry cache
    hidden: bool = False  # a write-behind change that no process has seen yet


class State(NamedTuple):
    log: int = 0                           # the proposed commands: an index into Model.logs
    decided: int = 0
    announced: int = 0                     # the last slot that is pending or applied at H
    applied: int = 0
    lease: int = LEASE_TICKS
    # H's kernel
    attrs: tuple = ((0, 0), (0, 0), None)  # value, ticks left; None: the inode is not in the kernel
    names: tuple = (None, None)            # inode, ticks left; None: not cached
    passed: tuple = (0, 0)                 # for D and E: the decided slot when the newest walk through it began
    owner: int = 0                         # of a; kept when its attributes are invalidated
    # H's daemon
    attr_grants: tuple = (0, 0, 0)         # the recorded attribute grants
    recorded: tuple = (0, 0)               # the recorded dentry grants: ticks left
    known: tuple = (False, False)          # whether the kernel may know a by each name
    blocks: frozenset = frozenset()        # directory, slot
    owed: bool = False                     # a was in flight when it had to be invalidated
    # requests in progress
    getattrs: tuple[Getattr | None, ...] = (None, None, None)
    lookup_request: Lookup | None = None
    call: Call | None = None
    # only in some scopes
    busy: int = 0                          # ticks until D is quiet
    waited: int = 0                        # how often a change waited for timeouts since D was quiet
    previous_lease: int = 0                # ticks left of the previous daemon's lease
    previous_grants: int = 0               # ticks until the previous daemon's grants expire


Step = tuple[str, State, bool]               # label, next state, whether the step needs no outside cause


def put(t: tuple, i: int, value: object) -> tuple:
    return t[:i] + (value,) + t[i + 1:]


# For each command: the names that it changes, and the inodes that it addresses by number.
NAMES = {'chmod a': (), 'chmod D': (), 'unlink x': (X,), 'unlink z': (Z,), 'replace x': (X,), 'create x': (X,), 'rename x z': (X, Z),
         'unlink y': (), 'chown a': (), 'claim D': (), 'yield': ()}
NUMBERS = {'chmod a': (A,), 'chown a': (A,), 'chmod D': (D,)}


def apply(t: Tree, kind: str, slot: int) -> Tree | None:
    """The tree after a command, or None if the command would fail."""
    names, verb = t.names, kind.split()[0]
    if kind in CLAIM_COMMANDS:
        return t
    if verb == 'chmod':
        return t._replace(attrs=put(t.attrs, NUMBERS[kind][0], slot))
    if verb == 'chown':
        return t._replace(attrs=put(t.attrs, A, slot), owner=slot)
    if kind == 'unlink y':
        return t._replace(attrs=put(t.attrs, A, slot), linked=False) if t.linked else None
    n = NAMES[kind][0]
    if bool(names[n]) == (verb == 'create') or verb == 'replace' and names[n] == 'b' or verb == 'rename' and names[Z]:
        return None
    attrs = put(t.attrs, A, slot) if names[n] == 'a' else t.attrs
    new = put(names, n, 'b' if verb in ('create', 'replace') else '')
    if verb == 'rename':
        new = put(new, Z, names[X])
    return t._replace(names=new, attrs=attrs)


class Scope(NamedTuple):
    slots: int = 1
    others: tuple[str, ...] = ()     # the changes of other hosts
    own: tuple[str, ...] = ()        # the changes of processes on H
    lookups: tuple[int, ...] = (X,)  # names that are looked up
    plus: bool = False               # READDIRPLUS may also return cached names
    getattrs: int = 1                # concurrent GETATTRs
    always_renewed: bool = False     # the read lease is always renewed
    apart: bool = False              # z is in E
    linked: bool = False             # a has a second name, in another directory
    jumps: bool = False              # H may install a snapshot
    killed: bool = False             # H's daemon may be killed
    evicts: bool = False             # H's kernel may evict unused inodes
    busy: bool = False               # count how often changes wait
    claims: str = ''                 # the host that may claim D: 'H' or 'another host'


class Model:
    def __init__(s, scope: Scope, off: tuple[str, ...] = ()):
        assert not set(off) - set(RULES), off
        s.scope, s.on, s.initial = scope, {r: r not in off for r in RULES}, State()
        s.home = (D, E if scope.apart else D)                    # directory of each name
        s.dirs = (D, E) if scope.apart else (D,)
        # Commands (kind, own), and the trees before and after each.
        s.logs: list[tuple[tuple, tuple]] = [((), (Tree(linked=scope.linked),))]
        s.longer: dict[tuple, int | None] = {}

    def propose(s, log: int, kind: str, own: bool) -> int | None:
        key = log, kind, own
        if key not in s.longer:
            ops, trees = s.logs[log]
            holder = s.holder(log, len(ops))
            if kind in CLAIM_COMMANDS:
                may = kind not in [k for k, _ in ops]
            else:
                may = holder in (None, own) and s.changes(ops) < s.scope.slots
            tree = apply(trees[-1], kind, len(trees)) if may else None
            if tree:
                for d in {s.home[n] for n in NAMES[kind]}:
                    tree = tree._replace(attrs=put(tree.attrs, d, len(trees)))
                s.logs.append((ops + ((kind, own),), trees + (tree,)))
            s.longer[key] = len(s.logs) - 1 if tree else None
        return s.longer[key]

    def changes(s, ops: tuple) -> int:
        return sum(kind not in CLAIM_COMMANDS for kind, _ in ops)

    def holder(s, log: int, slot: int) -> bool | None:
        """The host that has the claim after this slot: H (True), another host (False) or none (None)."""
        for kind, own in reversed(s.logs[log][0][:slot]):
            if kind in CLAIM_COMMANDS:
                return own if kind == 'claim D' else None
        return None

    def version(s, st: State) -> int:
        """A sequence count that is odd while H makes a write-behind change."""
        return 2 * st.applied + bool(st.call and st.call.stage == MAKE)

    # -- invariants

    def bad(s, st: State) -> str | None:
        ops, trees = s.logs[st.log]
        now = trees[st.decided]
        for i, e in enumerate(st.attrs):
            if e and e[1] and e[0] != now.attrs[i]:
                return f'stat of {"DEa"[i]} returns the state of slot {e[0]}; slot {now.attrs[i]} was seen'
        for n, e in enumerate(st.names):
            since = st.passed[s.home[n]]
            if e and e[1] and e[0] == 'a' and st.owner < trees[since].owner:
                return f'a walk that began when slot {since} was seen finds the owner of slot {st.owner}'
            if not (e and e[1]) or any(t.names[n] == e[0] for t in trees[since:st.decided + 1]):
                continue
            # While H renames x, a walk may find as z what x was.
            if n == X or ('rename x z', True) not in ops[since:st.decided] or all(t.names[X] != e[0] for t in trees[since:st.decided + 1]):
                return f'{"xz"[n]} is {e[0] or "absent"} for a walk that began when slot {since} was seen'
        if st.call and st.call.stage == SAME:
            return 'rename finds one inode by both names, and returns without a request'
        if st.waited > 1:
            return 'a change waits for timeouts again, although the directory has stayed busy'
        return None

    def idle(s, st: State) -> bool:
        return not (any(st.getattrs) or st.lookup_request or st.call or st.blocks or st.owed) and st.applied == len(s.logs[st.log][0])

    def settle(s, st: State) -> State:
        """Perform the immediate steps: H acknowledges, slots are decided, and walks pass through directories
        with valid attributes."""
        decided = st.decided
        if not st.previous_lease:
            decided = max(decided, st.announced - st.owed) if st.lease else len(s.logs[st.log][0])
        if st.call and st.call.hidden and st.announced == st.call.slot:
            decided = st.call.slot - 1
        elif s.scope.claims and s.holder(st.log, decided) is False:
            ops = s.logs[st.log][0]
            while decided < len(ops) and ops[decided][0] != 'yield':
                decided += 1
        passed = tuple(decided if e[1] else p for e, p in zip(st.attrs, st.passed))
        if decided != st.decided or passed != st.passed:
            st = st._replace(decided=decided, passed=passed)
        return st

    # -- steps

    def next(s, st: State) -> Iterator[Step]:
        ops = s.logs[st.log][0]
        if s.scope.claims:
            yield from s.claims(st)
        for kind in s.scope.others:
            log = s.propose(st.log, kind, False)
            if log and (s.holder(st.log, len(ops)) is None or s.holder(st.log, st.decided) is False):
                yield f'another host: {kind}, slot {len(ops) + 1}', st._replace(log=log), False
        if st.announced < len(ops) and not st.owed:
            yield f'slot {st.announced + 1} becomes pending at H', s.invalidate_slot(st, st.announced + 1), True
        if st.owed and not s.is_arriving(st):
            yield 'a has arrived, and is invalidated', s.inval(st, A), True
        if st.applied < min(st.decided, st.announced):
            yield f'H applies slot {st.applied + 1}', s.applies(st), True
        yield from s.clock(st)
        yield from s.leases(st)
        yield from s.open(st)
        for i in s.dirs + (A,):
            yield from s.getattr(st, i)
        yield from s.lookup(st)
        yield from s.change(st)
        if s.scope.killed and not st.previous_grants:
            yield 'the daemon of H is killed, and the next one starts', s.restart(st), False
        k = st.lookup_request
        if s.scope.evicts and st.attrs[A] and not st.getattrs[A] and (not k or k.locks):
            yield 'the kernel drops x and a', st._replace(
                names=put(st.names, X, None), attrs=put(st.attrs, A, None),
                lookup_request=k and k._replace(accepted=-1 if s.on['evicted'] else 1)), False

    def claims(s, st: State) -> Iterator[Step]:
        ops = s.logs[st.log][0]
        own = s.scope.claims == 'H'
        is_claimed = s.holder(st.log, len(ops)) is not None
        log = s.propose(st.log, 'yield' if is_claimed else 'claim D', own)
        if log and not (own and st.call and st.call.stage == MAKE):
            yield f'{s.scope.claims} {"yields" if is_claimed else "claims D"}, slot {len(ops) + 1}', st._replace(log=log), is_claimed

    def clock(s, st: State) -> Iterator[Step]:
        k = st.lookup_request
        if s.on['prompt'] and k and k.stage == REPLIED and (k.ticks or k.attr_ticks):
            return

        def less(e: tuple | None) -> tuple | None:
            return (e[0], e[1] - 1) if e and e[1] else e

        for renewed in (True,) if s.scope.always_renewed else (False, True)[:1 + st.lease]:
            new = s.inval_all(st) if st.lease and not renewed and s.on['natural'] else st
            busy = max(0, st.busy - 1)
            new = new._replace(
                lease=st.lease if renewed else 0, busy=busy, waited=busy and st.waited + s.stuck(st),
                attrs=tuple(less(e) if e and e[1] > 1 else e and (0, 0) for e in new.attrs),
                names=tuple(map(less, st.names)), recorded=tuple(max(0, n - 1) for n in st.recorded),
                previous_lease=max(0, st.previous_lease - 1), previous_grants=max(0, st.previous_grants - 1),
                attr_grants=new.attr_grants if s.on['stays'] else tuple(max(0, n - 1) for n in new.attr_grants))
            if new != st:
                yield 'time passes' + ', the lease is renewed' * renewed, new, s.scope.always_renewed or not renewed

    def stuck(s, st: State) -> bool:
        """Whether a local change waits for timeouts. It holds D's lock, which the notification that would
        unblock D needs."""
        return bool(s.scope.busy and st.call and st.call.stage == MAY_D and not st.attrs[D][1]
                    and s.fresh(st, 0, (), (D,)) and not s.passes(st, D, 0))

    def leases(s, st: State) -> Iterator[Step]:
        if st.lease and not s.scope.always_renewed and not st.owed and not (s.on['arrived'] and s.is_arriving(st)):
            yield 'the lease ends early', (s.inval_all(st) if s.on['early'] else st)._replace(lease=0), False
        if not st.lease and st.applied == len(s.logs[st.log][0]):
            yield 'H gets a read lease', st._replace(lease=LEASE_TICKS), False
        if s.scope.jumps and not st.lease and st.applied < st.decided:
            new = st
            while new.announced < new.decided:
                new = s.invalidate_slot(new, new.announced + 1, s.on['skipped'])
            yield f'H installs a snapshot of slot {st.decided}', new._replace(applied=st.decided), False

    def restart(s, st: State) -> State:
        new = s.inval_all(st) if s.on['swept'] else st
        return new._replace(lease=0, previous_lease=st.lease, previous_grants=LEASE_TICKS, announced=st.applied,
                            attr_grants=(0, 0, 0), recorded=(0, 0), known=(False, False), blocks=frozenset(), owed=False)

    # -- invalidation

    def is_arriving(s, st: State) -> bool:
        """Whether a reply with attributes of a is in flight to a kernel that does not have a."""
        k = st.lookup_request
        return bool(not st.attrs[A] and k and k.stage == REPLIED and k.attr_ticks and k.accepted >= 0)

    def inval(s, st: State, i: int) -> State:
        """FUSE_NOTIFY_INVAL_INODE: the kernel drops the attributes, and ignores replies to earlier requests."""
        attr_grants = put(st.attr_grants, i, 0)
        if not st.attrs[i]:
            return st._replace(attr_grants=attr_grants, owed=s.on['arrived'] and s.is_arriving(st))
        request, lookup_request = st.getattrs[i], st.lookup_request
        if lookup_request and i == A:
            is_chown = any(kind == 'chown a' for kind, _ in s.logs[st.log][0][st.applied:st.announced])
            lookup_request = lookup_request._replace(accepted=min(lookup_request.accepted, 0), overlaps=lookup_request.overlaps or is_chown)
        return st._replace(attrs=put(st.attrs, i, (0, 0)), attr_grants=attr_grants, owed=st.owed and i != A, lookup_request=lookup_request,
                           getattrs=put(st.getattrs, i, request and request._replace(accepted=False)))

    def inval_all(s, st: State) -> State:
        for i in s.dirs + (A,):
            st = s.inval(st, i)
        return st

    def invalidate_slot(s, st: State, slot: int, may_block: bool = True) -> State:
        kind, own = s.logs[st.log][0][slot - 1]
        st = st._replace(announced=slot)
        if own and not s.on['own']:
            return st
        if not own and s.holder(st.log, slot) is False:
            return s.claimed(st, slot) if kind == 'claim D' else st
        return s.invalidate_change(st, slot, may_block)

    def claimed(s, st: State, slot: int) -> State:
        """Another host has claimed D, and will change it without announcing each change."""
        if s.on['foreign'] and st.attr_grants[D]:
            st = s.inval(st, D)
        if s.on['files'] and any(st.known) and st.attr_grants[A]:
            st = s.inval(st, A)
        if s.on['entries'] and any(st.recorded):
            st = st._replace(blocks=st.blocks | {(D, slot)})
        return st

    def cause(s, st: State, slot: int) -> tuple[str, bool]:
        ops = s.logs[st.log][0]
        return ops[slot - 1] if slot <= len(ops) else (st.call.kind, True)

    def invalidate_change(s, st: State, slot: int, may_block: bool = True, write_behind: bool = False) -> State:
        kind, own = s.cause(st, slot)
        names, numbers = NAMES[kind], set(NUMBERS.get(kind, ()))
        if s.on['behind'] and any(st.known[n] for n in names):
            numbers.add(A)
        if s.on['dir']:
            numbers |= {s.home[n] for n in names}
        for i in numbers if s.on['write_behind'] or not write_behind else ():
            if st.attr_grants[i]:
                st = s.inval(st, i)
        if may_block and s.on['blocks'] and (s.on['shut'] or not write_behind):
            st = st._replace(blocks=st.blocks | {(s.home[n], slot) for n in names if st.recorded[n]})
        if kind == 'chown a' and s.on['owner'] and any(st.recorded):
            st = (s.inval(st, D) if st.attr_grants[D] else st)._replace(blocks=st.blocks | {(D, slot)})
        if own and kind == 'rename x z' and s.on['moved']:
            st = st._replace(recorded=put(st.recorded, Z, max(st.recorded)), known=put(st.known, Z, any(st.known)))
        if s.scope.busy and names:
            st = st._replace(busy=BUSY)
        return st

    def applies(s, st: State) -> State:
        slot = st.applied + 1
        blocks = st.blocks if s.on['through'] else frozenset(c for c in st.blocks if c[1] != slot)
        return st._replace(applied=slot, blocks=blocks)

    def changing(s, st: State, d: int) -> bool:
        return bool(st.call and any(s.home[n] == d for n in NAMES[st.call.kind]))

    def locked(s, st: State, d: int) -> bool:
        return s.changing(st, d) or bool(st.lookup_request and st.lookup_request.locks and s.home[st.lookup_request.name] == d)

    def open(s, st: State) -> Iterator[Step]:
        """End a block: with FUSE_NOTIFY_INVAL_ENTRY for a remote change, or with only a barrier for a local
        change. Both need the directory's lock. The next GETATTR of a local change's thread needs none."""
        here = s.logs[st.log][1][st.applied]
        for d, slot in st.blocks:
            kind, own = s.cause(st, slot)
            has_returned = not (st.call and st.call.slot == slot) or not s.on['returned'] and st.applied >= slot
            has_stale_source = Z in NAMES[kind] and st.names[Z] and st.names[Z][0] != here.names[Z]
            if own and has_returned and not has_stale_source:
                yield (f'the author of slot {slot} unblocks {"DE"[d]}',
                       st._replace(blocks=st.blocks - {(d, slot)}), False)
            again = own and st.call and st.call.stage in (MAY_D, MAY_E)    # a later call has the lock, so the change has finished
            if any(st.recorded) if kind == 'chown a' else s.locked(st, d) and not again:
                continue
            new = st._replace(blocks=st.blocks - {(d, slot)})
            if kind == 'claim D':
                new = new._replace(names=(None, None), recorded=(0, 0),
                                   lookup_request=st.lookup_request and st.lookup_request._replace(entry=None))
            for n in NAMES[kind]:
                mistaken = n == Z and st.names[Z] and st.names[Z][0] != here.names[Z]
                if s.home[n] == d and (not own or mistaken and s.on['mistaken']):
                    new = new._replace(names=put(new.names, n, None), recorded=put(new.recorded, n, 0),
                                       known=put(new.known, n, here.names[n] == 'a'))
                    if new.lookup_request and new.lookup_request.entry == n:
                        new = new._replace(lookup_request=new.lookup_request._replace(entry=None))
            yield f'{"DE"[d]} is unblocked after slot {slot}', new, True

    # -- replies

    def touched(s, st: State, names: tuple, attrs: tuple) -> bool:
        """Whether a pending command affects these names or inodes, as the store resolves them."""
        ops, trees = s.logs[st.log]
        here = trees[st.applied]
        for kind, own in ops[st.applied:st.announced]:
            if kind == 'claim D' and not own:
                return True
            if any(n in names or here.names[n] == 'a' and A in attrs or s.home[n] in attrs for n in NAMES[kind]):
                return True
            if any(i in attrs for i in NUMBERS.get(kind, ())) or kind == 'unlink y' and A in attrs:
                return True
        return False

    def fresh(s, st: State, seen: int, names: tuple, attrs: tuple) -> bool:
        if s.scope.claims and s.holder(st.log, st.applied) is False:
            return False
        return not s.touched(st, names, attrs) if st.lease else st.applied >= seen

    def reveals(s, st: State, slot: int) -> int:
        """Returns `slot` if it is a write-behind change that no process has seen, otherwise 0."""
        return slot if st.call and st.call.hidden and slot == st.call.slot else 0

    def revealed(s, st: State, slot: int) -> State:
        return st._replace(call=st.call._replace(hidden=False)) if slot and s.reveals(st, slot) else st

    def passes(s, st: State, d: int, seen: int) -> bool:
        """Whether the daemon replies now to a GETATTR of directory d."""
        if not s.fresh(st, seen, (), (d,)):
            return False
        if st.previous_grants and s.on['takeover']:
            return False
        causes = [s.cause(st, slot)[0] for c, slot in st.blocks if c == d]
        changed = [n for kind in causes for n in ((X, Z) if kind in ('claim D', 'chown a') else NAMES[kind])]
        return not changed or s.on['bounded'] and not any(st.recorded[n] for n in changed)

    def attr_timeout(s, st: State, i: int) -> int:
        """The attribute timeout of a reply, in ticks."""
        here = s.logs[st.log][1][st.applied]
        if i != A:
            may_grant = not any(c == i for c, _ in st.blocks)
        else:
            is_received = not st.attrs[A] or st.owner == here.owner
            may_grant = not (here.linked and s.on['links']) and (is_received or not s.on['received'])
        return (st.lease if s.on['lease'] else LEASE_TICKS + 1) if may_grant else 0

    def getattr(s, st: State, i: int) -> Iterator[Step]:
        request, what = st.getattrs[i], 'DEa'[i]
        if not request:
            if st.attrs[i] and not st.attrs[i][1] and st.getattrs.count(None) > 3 - s.scope.getattrs:
                yield f'GETATTR({what}) is sent', st._replace(getattrs=put(st.getattrs, i, Getattr(seen=0 if i == A else st.decided))), False
        elif request.stage == SENT and (s.fresh(st, 0, (), (A,)) if i == A else s.passes(st, i, request.seen)):
            here = s.logs[st.log][1][st.applied]
            ticks = s.attr_timeout(st, i)
            if i == A and s.on['known'] and not any(k and here.names[n] == 'a' for n, k in enumerate(st.known)):
                ticks = 0
            whole = s.on['recorded'] or not ticks
            request = request._replace(stage=REPLIED if whole else CHECKED, value=here.attrs[i] if ticks else 0, ticks=ticks,
                               reveals=s.reveals(st, here.attrs[i]), owner=here.owner if i == A else 0)
            if s.scope.claims == 'H' and ticks:
                yield f'GETATTR({what}) is read', st._replace(
                    getattrs=put(st.getattrs, i, request._replace(stage=READ, version=s.version(st)))), True
                return
            yield f'GETATTR({what}) is {"replied to" if whole else "checked"}: {ticks} ticks', st._replace(
                getattrs=put(st.getattrs, i, request), attr_grants=put(st.attr_grants, i, LEASE_TICKS) if whole and ticks else st.attr_grants), True
        elif request.stage == READ and s.fresh(st, 0, (), (i,)):
            if s.on['between'] and (request.version % 2 or request.version != s.version(st)):
                request = request._replace(value=0, ticks=0)
            yield f'GETATTR({what}) is replied to: {request.ticks} ticks', st._replace(
                getattrs=put(st.getattrs, i, request._replace(stage=REPLIED, version=0)),
                attr_grants=put(st.attr_grants, i, LEASE_TICKS) if request.ticks else st.attr_grants), True
        elif request.stage == READ:
            yield f'GETATTR({what}) begins again', st._replace(
                getattrs=put(st.getattrs, i, Getattr(seen=request.seen, accepted=request.accepted))), True
        elif request.stage == CHECKED:
            yield f'GETATTR({what}) is recorded and replied to', st._replace(
                getattrs=put(st.getattrs, i, request._replace(stage=REPLIED)), attr_grants=put(st.attr_grants, i, LEASE_TICKS)), True
        elif request.stage == REPLIED:
            yield f'the reply to GETATTR({what}) is processed', s.revealed(st, request.reveals)._replace(
                getattrs=put(st.getattrs, i, None), attrs=put(st.attrs, i, (request.value, request.ticks)) if request.accepted else st.attrs,
                owner=max(st.owner, request.owner) if request.accepted else st.owner,
                passed=st.passed if i == A else put(st.passed, i, max(request.seen, st.passed[i]))), True

    def lookup(s, st: State) -> Iterator[Step]:
        k = st.lookup_request
        here = s.logs[st.log][1][st.applied]
        if not k:
            for n in s.scope.lookups:
                e = st.names[n]
                again = bool(e and e[0])
                if s.scope.plus and e and e[0] and not s.changing(st, s.home[n]):
                    yield 'READDIRPLUS is sent', st._replace(lookup_request=Lookup(n, True, n)), False
                if not (e and e[1]) and (again or not s.changing(st, s.home[n])):
                    yield f'LOOKUP({"xz"[n]}) is sent', st._replace(lookup_request=Lookup(n, not again, n)), False
            if not s.on['others'] and st.lease and not s.touched(st, (), (D,)) and any(d == D for d, _ in st.blocks):
                yield 'a LOOKUP in the parent returns attributes of D', st._replace(
                    attrs=put(st.attrs, D, (here.attrs[D], st.lease)), attr_grants=put(st.attr_grants, D, LEASE_TICKS)), False
            return
        n, inode = k.name, here.names[k.name]
        if k.stage == SENT and s.fresh(st, st.decided, (n,), (A,) if inode == 'a' else ()):
            ticks = 0 if st.busy and s.on['quiet'] else st.lease
            if k.overlaps and s.on['overlap'] or any(s.cause(st, slot)[0] == 'chown a' for _, slot in st.blocks):
                ticks = 0
            attr_grants = s.attr_timeout(st, A) if inode == 'a' else 0
            if s.on['between'] and s.version(st) % 2:
                ticks = attr_grants = 0
            yield f'LOOKUP({"xz"[n]}) is replied to: {inode or "absent"}, {ticks} ticks', st._replace(
                lookup_request=k._replace(stage=REPLIED, inode=inode, value=here.attrs[A] if attr_grants else 0, ticks=ticks, attr_ticks=attr_grants,
                                reveals=s.reveals(st, here.attrs[A]) if inode == 'a' else 0, owner=here.owner),
                recorded=put(st.recorded, n, max(ticks, st.recorded[n])),
                known=put(st.known, n, st.known[n] or inode == 'a'),
                attr_grants=put(st.attr_grants, A, LEASE_TICKS) if attr_grants else st.attr_grants), True
        if k.stage == REPLIED:
            new = s.revealed(st, k.reveals)._replace(lookup_request=None)
            if k.entry is not None:
                e = st.names[k.entry]
                new = new._replace(names=put(st.names, k.entry, (k.inode, k.ticks) if k.locks or e and e[0] == k.inode else None))
            if k.inode == 'a' and k.accepted >= (0 if not st.attrs[A] else 1):
                new = new._replace(attrs=put(st.attrs, A, (k.value, k.attr_ticks)), owner=max(st.owner, k.owner))
            elif k.inode == 'a' and not st.attrs[A]:
                new = new._replace(attrs=put(st.attrs, A, (0, 0)))
            yield f'the reply to LOOKUP({"xz"[n]}) is processed', new, True

    def change(s, st: State) -> Iterator[Step]:
        c = st.call
        ops, trees = s.logs[st.log]
        here = trees[st.applied]
        if not c:
            for kind in s.scope.own if s.changes(ops) < s.scope.slots else ():
                dirs = {s.home[n] for n in NAMES[kind]}
                if not any(s.locked(st, d) for d in dirs):
                    stage = FIND_X if kind == 'rename x z' else MAY_D if dirs else SEND
                    yield f'H begins to {kind}', st._replace(call=Call(kind, stage)), False
        elif c.stage == FIND_X:
            e = st.names[X]
            if e and e[1]:
                yield 'the kernel knows x', st._replace(call=c._replace(stage=FIND_Z, found=e[0], cached=True) if e[0] else None), True
            elif s.fresh(st, st.decided, (X,), (A,)):
                x = here.names[X]
                yield 'LOOKUP(x) for the rename', st._replace(
                    call=c._replace(stage=FIND_Z, found=x) if x else None, names=put(st.names, X, (x, 0)),
                    known=put(st.known, X, st.known[X] or x == 'a'),
                    attrs=put(st.attrs, A, st.attrs[A] or (0, 0)) if x == 'a' else st.attrs), True
        elif c.stage == FIND_Z:
            if s.fresh(st, st.decided, (Z,), (A,)):
                same = here.names[Z] == c.found == 'a'
                second = not c.cached or s.on['alias'] and st.known[X]
                stage = SAME if same and not second else MAY_D
                yield 'LOOKUP(z) for the rename', st._replace(call=c._replace(stage=stage, found='', cached=False)), True
        elif c.stage in (MAY_D, MAY_E):
            d = D if c.stage == MAY_D else E
            new = st._replace(call=c._replace(stage=MAY_E if d == D and s.changing(st, E) else SEND))
            if st.attrs[d][1]:
                yield f'H may change {"DE"[d]}', new, True
            elif s.passes(st, d, st.decided):
                ticks = s.attr_timeout(st, d)
                yield f'GETATTR({"DE"[d]}) of the change is replied to: {ticks} ticks', new._replace(
                    attrs=put(st.attrs, d, (here.attrs[d] if ticks else 0, ticks)),
                    attr_grants=put(st.attr_grants, d, LEASE_TICKS) if ticks else st.attr_grants), True
        elif c.stage == SEND:
            log = s.propose(st.log, c.kind, True)
            if log and st.lease and s.holder(st.log, st.applied) and st.applied == len(ops):
                new = st._replace(call=c._replace(stage=MAKE, slot=len(ops) + 1, hidden=True))
                yield f'H: {c.kind}, with write-behind', s.invalidate_change(new, len(ops) + 1, write_behind=True), True
            elif log:
                yield f'H: {c.kind}, slot {len(ops) + 1}', st._replace(log=log, call=c._replace(stage=WAIT, slot=len(ops) + 1)), True
            elif st.applied == len(ops) and s.holder(st.log, len(ops)) is not False:
                yield f'H cannot {c.kind}', st._replace(call=None), True
        elif c.stage == MAKE and not st.owed:
            yield f'H has buffered change {c.slot}', st._replace(
                log=s.propose(st.log, c.kind, True), announced=c.slot, applied=c.slot, call=c._replace(stage=WAIT)), True
        elif c.stage == WAIT and st.applied >= c.slot and c.kind == 'chmod a' and not s.on['accepted']:
            if not s.touched(st, (), (A,)):
                yield f'SETATTR is replied to: {st.lease} ticks', st._replace(
                    call=c._replace(stage=DONE, ticks=st.lease), attr_grants=put(st.attr_grants, A, LEASE_TICKS)), True
        elif st.applied >= c.slot:
            yield f'the reply to {c.kind} is processed', s.changed(st, c), True

    def changed(s, st: State, c: Call) -> State:
        """The kernel's updates after its own change, before it releases the locks."""
        st = st._replace(call=None)
        if c.kind == 'chmod a':
            return st._replace(attrs=put(st.attrs, A, (c.slot if c.ticks else 0, c.ticks)))
        names, lookup_request = st.names, st.lookup_request
        for n in NAMES[c.kind]:     # replies in flight are still accepted
            st = st._replace(attrs=put(st.attrs, s.home[n], (0, 0)))
        if names[X] and names[X][0] == 'a':
            st = st._replace(attrs=put(st.attrs, A, (0, 0)))
        if c.kind == 'create x':
            return st._replace(names=(('b', 0), names[Z]))
        moved = c.kind == 'rename x z'
        if lookup_request and lookup_request.entry in NAMES[c.kind]:
            st = st._replace(lookup_request=lookup_request._replace(entry=Z if moved and lookup_request.entry == X else None))
        return st._replace(names=(None, names[X] if moved else names[Z]))


def explore(m: Model) -> tuple[list[str] | None, int, int]:
    """Search breadth first, so that the first counterexample is a shortest one. Returns it, the number of
    states, and the depth."""
    start = m.settle(m.initial)
    came: dict[State, tuple[State, str] | None] = {start: None}
    frontier, depth = [start], 0

    def history(st: State, why: str) -> list[str]:
        out = ['** ' + why]
        while before := came[st]:
            st, label = before
            out.append(label)
        return out[::-1]

    while frontier:
        new, depth = [], depth + 1
        for st in frontier:
            goes = False
            for label, to, is_internal in m.next(st):
                to = m.settle(to)
                goes = goes or is_internal
                if to in came:
                    continue
                came[to] = st, label
                why = m.bad(to)
                if why:
                    return history(to, why), len(came), depth
                new.append(to)
            if not goes and not m.idle(st):
                return history(st, 'a call waits forever'), len(came), depth
        frontier = new
    return None, len(came), depth


SCOPES = {
    'attributes':   Scope(others=('chmod a', 'chmod D'), own=('chmod a',), getattrs=2),
    'setattr':      Scope(others=('chmod a',), own=('chmod a',), slots=2, always_renewed=True),
    'owner':        Scope(others=('chown a',), slots=2, plus=True, always_renewed=True),
    'lease':        Scope(others=('unlink x',), own=('unlink x',)),
    'names':        Scope(others=('unlink x', 'create x', 'replace x'), own=('unlink x',), slots=2, always_renewed=True),
    'rename':       Scope(others=('rename x z', 'unlink z'), own=('rename x z',), slots=2, always_renewed=True),
    'replaced':     Scope(others=('replace x',), own=('rename x z',), slots=2, always_renewed=True),
    'apart':        Scope(others=('rename x z',), apart=True, lookups=(X, Z), always_renewed=True),
    'apart_own':    Scope(own=('rename x z',), apart=True, lookups=(X, Z), always_renewed=True),
    'link':         Scope(others=('unlink y', 'unlink x'), slots=2, linked=True, always_renewed=True),
    'snapshot':     Scope(others=('unlink x',), jumps=True),
    'killed':       Scope(others=('unlink x',), own=('unlink x',), killed=True),
    'memory':       Scope(others=('unlink x', 'chmod a'), plus=True, evicts=True, always_renewed=True),
    'claimed':      Scope(others=('unlink x', 'chmod a'), own=('unlink x',), slots=1, always_renewed=True, claims='another host'),
    'write_behind': Scope(own=('unlink x', 'chmod a'), slots=1, always_renewed=True, claims='H'),
    'busy':         Scope(others=('unlink x', 'create x'), own=('unlink x',), slots=2, getattrs=0, always_renewed=True, busy=True),
}
MUTANTS = {     # disabled rule -> a scope that detects it
    'lease': 'attributes', 'recorded': 'attributes', 'stays': 'attributes', 'known': 'rename', 'links': 'link', 'accepted': 'setattr',
    'dir': 'lease', 'behind': 'lease', 'own': 'lease', 'arrived': 'attributes', 'blocks': 'lease', 'through': 'lease',
    'others': 'lease', 'bounded': 'lease', 'quiet': 'busy', 'moved': 'replaced', 'mistaken': 'replaced', 'alias': 'rename',
    'early': 'attributes', 'natural': 'attributes', 'skipped': 'snapshot', 'swept': 'killed', 'takeover': 'killed',
    'foreign': 'claimed', 'files': 'claimed', 'entries': 'claimed', 'write_behind': 'write_behind', 'between': 'write_behind', 'shut': 'write_behind',
    'prompt': 'lease', 'evicted': 'memory', 'owner': 'owner', 'overlap': 'owner',
    'received': 'owner', 'returned': 'lease',
}


def main() -> int:
    ap = argparse.ArgumentParser(description='Explicit-state model of the kernel cache rules.')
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
            history, count, depth = explore(Model(SCOPES[name]))
            wrong, verdict = bool(history), f'{name}: {"VIOLATED" if history else "holds, complete"}'
        else:
            history, count, depth = explore(Model(SCOPES[MUTANTS[name]], (name,)))
            wrong, verdict = not history, f'without "{RULES[name]}" [{name}, scope {MUTANTS[name]}]: {"" if history else "NOT "}caught'
        failed += wrong
        print(f'{verdict}; {count} states, depth {depth}, {time.process_time() - start:.0f} s', flush=True)
        for i, label in enumerate(history or [], 1):
            print(f'  {i}. {label}')
    return failed > 0


if __name__ == '__main__':
    sys.exit(main())
