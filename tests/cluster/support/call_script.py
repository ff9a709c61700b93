"""A random sequence of filesystem calls, and a model of the files after each of them.

A script depends on its seed alone, so any process can compute it. It changes only names that begin with
its own prefix, and appends to the file LOG, which all scripts of a directory share. State n is the state
after the first n calls."""
import collections, random

LOG, LOCK = "log", "lock" # the files that all scripts of a directory share
DIRECTORY = "a directory" # in place of the contents of a file
SIZE_MAX = 256 * 1024     # of a file: a single FUSE_READ returns all of it
WEIGHTS = {"create": 12, "append": 28, "overwrite": 12, "truncate": 3, "rename": 10, "replace": 3,
           "unlink": 6, "mkdir": 4, "rmdir": 2, "log": 10, "lock": 9, "fsync": 1}

# old: the contents of the file that the call destroys in whole or in part, or None.
Call = collections.namedtuple("Call", "kind name target offset data old", defaults=(None,) * 5)


def intervals(history, first, last):
    """The values that @history, a list of (first state, value), has in the states @first to @last.
    Each comes with the first of these states in which it holds."""
    for i, (since, value) in enumerate(history):
        has_ended = i + 1 < len(history) and history[i + 1][0] <= first
        if since <= last and not has_ended:
            yield max(since, first), value


class Script:
    def __init__(self, seed, prefix, large_share):
        """@large_share: the fraction of the writes that have up to 60 KB instead of 200 bytes."""
        self.random, self.prefix, self.large_share = random.Random(seed), prefix, large_share
        self.calls = []
        self.names = {}                   # name -> history of its inode; an inode is a history of contents
        self.files, self.directories = {}, {} # name -> inode, after the last generated call
        self.records = []                 # (state, line) for each append to LOG
        self.deletions = []               # (state, inode) for each unlinked or replaced file

    def call(self, index):
        """The call that leads from state @index to the next state."""
        while len(self.calls) <= index:
            self.calls.append(self._generate(len(self.calls) + 1))
        return self.calls[index]

    # ---- Each of the following returns the first state from @first to @last that explains an
    # observation, or None if no state does.

    def explain_contents(self, name, contents, first, last):
        """@contents is None if the name did not exist. The file may have been opened in one state and
        read in a later one."""
        self.call(last)
        states = []
        for opened, inode in intervals(self.names[name], first, last):
            versions = intervals(inode, opened, last) if inode else [(opened, None)]
            states += [state for state, value in versions if value == contents]
        return min(states, default=None)

    def explain_deletion(self, name, first, last):
        """The file that was opened as @name has lost its last name."""
        self.call(last)
        return next((state for _, inode in intervals(self.names[name], first, last)
                     for state, deleted in self.deletions if deleted is inode and state <= last), None)

    def explain_entry(self, name, is_listed, first, last):
        self.call(last)
        return next((state for state, inode in intervals(self.names[name], first, last)
                     if bool(inode) == is_listed), None)

    def explain_records(self, lines, first, last):
        """@lines: the lines of LOG that begin with this script's prefix."""
        self.call(last)
        if lines != [line for _, line in self.records[:len(lines)]]:
            return None
        history = [(0, 0)] + [(state, i + 1) for i, (state, _) in enumerate(self.records)]
        return next((state for state, count in intervals(history, first, last) if count == len(lines)), None)

    def describe(self, name, last):
        """The latest calls on @name before state @last, for an error message."""
        calls = ["%d %s" % (i + 1, call.kind) for i, call in enumerate(self.calls[:last])
                 if name in (call.name, call.target)]
        return ", ".join(calls[-8:])

    # ---- generation

    def _bind(self, state, name, inode, table):
        self.names.setdefault(name, [(0, None)]).append((state, inode))
        if inode:
            table[name] = inode
        else:
            del table[name]

    def _data(self):
        is_large = self.random.random() < self.large_share
        return self.random.randbytes(self.random.randint(8, 60000 if is_large else 200))

    def _generate(self, state):
        kind = self.random.choices(list(WEIGHTS), WEIGHTS.values())[0]
        new_name = "%s%d" % (self.prefix, state)
        if kind == "lock":
            return Call(kind, LOCK)
        if kind == "log":
            self.records.append((state, new_name.encode()))
            return Call(kind, LOG, data=new_name.encode() + b"\n")
        if kind == "rmdir" and self.directories:
            name = self.random.choice(list(self.directories))
            self._bind(state, name, None, self.directories)
            return Call(kind, name)
        if kind in ("mkdir", "rmdir"):
            self._bind(state, new_name, [(state, DIRECTORY)], self.directories)
            return Call("mkdir", new_name)
        if kind == "create" or len(self.files) < 2:
            self._bind(state, new_name, [(state, b"")], self.files)
            return Call("create", new_name)
        name, other = self.random.sample(list(self.files), 2)
        if kind == "fsync":
            return Call(kind, name)
        if kind in ("append", "overwrite", "truncate"):
            return self._change_contents(state, kind, name)
        inode = self.files[name]
        self._bind(state, name, None, self.files)
        if kind in ("unlink", "replace"):
            self.deletions.append((state, inode if kind == "unlink" else self.files[other]))
        if kind == "unlink":
            return Call(kind, name, old=inode[-1][1])
        target, old = (other, self.files[other][-1][1]) if kind == "replace" else (new_name, None)
        self._bind(state, target, inode, self.files)
        return Call("rename", name, target, old=old)

    def _change_contents(self, state, kind, name):
        inode, data = self.files[name], self._data()
        old = inode[-1][1]
        offset = len(old) if kind == "append" else self.random.randint(0, len(old))
        if kind == "truncate" or offset + len(data) > SIZE_MAX:
            inode.append((state, old[:offset // 2]))
            return Call("truncate", name, offset=offset // 2, old=old)
        inode.append((state, old[:offset] + data + old[offset + len(data):]))
        return Call(kind, name, offset=offset, data=data, old=old if kind == "overwrite" else None)
