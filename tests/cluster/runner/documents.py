"""Records in the journal which documents each test reads, so that a changed document repeats only those tests."""
import hashlib, os, sys

from harness import REPOSITORY

checksums = {} # of the documents that this process and its ancestors have opened
reader = None  # the journal and the name of the test that this process runs


def on_event(event, arguments):
    if event != "open" or not str(arguments[0]).endswith(".md"):
        return
    document = os.path.relpath(arguments[0], REPOSITORY)
    if document not in checksums and not document.startswith("..") and os.path.isfile(arguments[0]):
        checksums[document] = None # the next line causes this event again
        with open(arguments[0], "rb") as f:
            checksums[document] = hashlib.sha256(f.read()).hexdigest()[:16]
        record([document])


def record(documents):
    for document in documents if reader else ():
        reader[0].add_document(reader[1], document, checksums[document])


def watch():
    """Call this before the test files are imported, because some of them then read a document."""
    sys.addaudithook(on_event)


def begin_test(journal, name):
    """A test also depends on the documents that its file and its earlier steps have read."""
    global reader
    reader = journal, name
    record(checksums)
