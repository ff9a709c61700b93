"""Decides whether a cluster test is the same in two source trees.

A test consists of its function and of every top-level statement that it uses, directly or not. Comments, and the file
in which a statement stands, do not matter. The harness is left out, because every test uses it."""
import ast
from pathlib import Path

HARNESS = "harness"


def defined_names(statement):
    if isinstance(statement, (ast.FunctionDef, ast.ClassDef)):
        return [statement.name]
    targets = getattr(statement, "targets", [])
    if isinstance(statement, (ast.AnnAssign, ast.AugAssign)):
        targets = [statement.target]
    return [node.id for target in targets for node in ast.walk(target)
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]


def is_test(statement):
    return any(ast.unparse(decorator).startswith("test(") for decorator in getattr(statement, "decorator_list", []))


class Module:
    def __init__(self, path):
        self.definitions = {} # name -> statements
        self.imports = {}     # name -> (module, its name there); the latter is None for the module itself
        self.effects = []     # the other statements, which can change any definition
        tree = ast.parse(path.read_text())
        for node in ast.walk(tree):
            if isinstance(node, (ast.Module, ast.ClassDef, ast.FunctionDef)) and ast.get_docstring(node):
                del node.body[0]
            elif isinstance(node, ast.Import):
                self.imports.update({alias.asname or alias.name: (alias.name, None) for alias in node.names})
            elif isinstance(node, ast.ImportFrom):
                self.imports.update({alias.asname or alias.name: (node.module, alias.name) for alias in node.names})
        self.statements = [s for s in tree.body if not isinstance(s, (ast.Import, ast.ImportFrom))]
        for statement in self.statements:
            for name in defined_names(statement):
                self.definitions.setdefault(name, []).append(statement)
            if not defined_names(statement) or self.is_registered(statement):
                self.effects.append(statement)

    def is_registered(self, statement):
        """Whether a decorator of this module can have entered the function into a table."""
        return any(getattr(getattr(decorator, "func", decorator), "id", None) in self.definitions
                   for decorator in getattr(statement, "decorator_list", []))


class Tree:
    def __init__(self, root):
        self.modules = {path.stem: Module(path) for path in Path(root, "tests/cluster").rglob("*.py")
                        if path.stem != HARNESS}
        self.examined = {} # statement -> (its text, the statements that it uses)

    def resolve(self, module, name):
        """[(module, statement)] that give @name its value in @module."""
        if module is None:
            return []
        found = [(module, statement) for statement in module.definitions.get(name, [])]
        source, original = module.imports.get(name, (None, None))
        return found + (self.resolve(self.modules.get(source), original) if original else [])

    def uses(self, module, statement):
        found = [(module, effect) for effect in module.effects]
        for node in ast.walk(statement):
            if isinstance(node, ast.Name):
                found += self.resolve(module, node.id)
            elif isinstance(node, ast.Attribute) and getattr(node.value, "id", None) in module.imports:
                found += self.resolve(self.modules.get(module.imports[node.value.id][0]), node.attr)
        return found

    def text_of(self, test, with_other_tests=True):
        """The set of the statements of FILE.FUNCTION. A generated test consists of its whole file, or without
        @with_other_tests, of the statements there that are not tests."""
        file, _, function = test.partition("@")[0].partition(".")
        module = self.modules["test_" + file]
        waiting = self.resolve(module, function) or [(module, statement) for statement in module.statements
                                                     if with_other_tests or not is_test(statement)]
        seen = set()
        while waiting:
            module, statement = waiting.pop()
            if statement not in self.examined:
                self.examined[statement] = ast.unparse(statement), self.uses(module, statement)
            if statement not in seen:
                seen.add(statement)
                waiting += self.examined[statement][1]
        return {self.examined[statement][0] for statement in seen}


def is_same(test, old, new):
    """A test that names a page of the manual never is, because it may run the commands on that page."""
    text = old.text_of(test)
    return text == new.text_of(test) and not any(".md'" in statement for statement in text)
