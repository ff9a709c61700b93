"""Finds the tests, and selects them by name."""
import glob, importlib, os, sys

import harness, seeds

CLUSTER = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
EXIT_NO_MATCH = 3


def full_name(module, function):
    return module + "." + function.__name__


def collect(folder):
    """[(FILE, function)] of the files test_FILE.py below @folder."""
    tests = []
    for name in sorted(map(os.path.basename, glob.glob(folder + "/**/*.py", recursive=True))):
        if name.startswith("test_") and name.endswith(".py"):
            module = importlib.import_module(name[:-3])
            if declared(name[5:-3], "STEPS") not in (None, harness.CONSECUTIVE, harness.AFTER_FIRST):
                refuse("STEPS in %s is not CONSECUTIVE or AFTER_FIRST; rename that variable" % name)
            tests += [(name[5:-3], f) for f in vars(module).values()
                      if getattr(f, "is_test", False) and f.__module__ == name[:-3]]
    harness.TESTS.update({full_name(*test): test[1] for test in tests})
    for module in sorted({module for module, _ in tests}):
        tests += [(module, f) for f in (declared(module, "variants") or list)()]
    by_name = {full_name(*test): test for test in tests}
    for name, seed in seeds.kept() if folder == CLUSTER else ():
        if name not in by_name or not seed.isdigit():
            refuse("'%s %s' in tests/seeds is not a test and a decimal seed; correct that line" % (name, seed))
        tests.append((by_name[name][0], seeds.copy_of(by_name[name][1], int(seed))))
    return tests


def read_sections(selection):
    """{heading: names} from the file selections/@selection. A heading is a word in brackets."""
    sections = {"": []}
    names = sections[""]
    with open(os.path.join(CLUSTER, "selections", selection)) as f:
        for word in (word for line in f for word in line.partition("#")[0].split()):
            if word.startswith("["):
                names = sections.setdefault(word.strip("[]"), [])
            else:
                names.append(word)
    return sections


def selected(tests, selection):
    return matching(tests, [name for names in read_sections(selection).values() for name in names])


def feature_tests(tests, feature):
    features = read_sections("quick")
    if not features.get(feature):
        refuse("there is no feature '%s'; the features are: %s" % (feature, " ".join(features).strip()))
    return matching(tests, features[feature])


def matching(tests, names):
    """The tests whose "file.function" contains one of @names. A name with a dot matches only at the start,
    and one that ends with a slash matches the tests in that folder.
    A name that matches no test is an error, so that a renamed test cannot silently leave a selection."""
    def matches(name, module, function):
        if name.endswith("/"):
            return os.path.dirname(declared(module, "__file__")).endswith("/" + name[:-1])
        full = full_name(module, function)
        return full.startswith(name) if "." in name else name in full

    unknown = [name for name in names if not any(matches(name, *test) for test in tests)]
    if unknown:
        refuse("no test matches %s; --list prints the names" % ", ".join(unknown), EXIT_NO_MATCH)
    return [test for test in tests if any(matches(name, *test) for name in names)]


def refuse(problem, code=1):
    print("tests/cluster/run: %s" % problem)
    print("0 passed, 1 failed")
    sys.exit(code)


def declared(module, name):
    """The variable @name of a test file, or None."""
    return getattr(sys.modules["test_" + module], name, None)


def with_earlier_steps(tests, all_tests):
    """Adds the steps that @tests depend on."""
    needed = set(tests)
    for module, function in tests:
        if kind := declared(module, "STEPS"):
            steps = [test for test in all_tests if test[0] == module and test[1].needs == function.needs]
            needed.update(steps[:1 if kind == harness.AFTER_FIRST else steps.index((module, function))])
    return [test for test in all_tests if test in needed]
