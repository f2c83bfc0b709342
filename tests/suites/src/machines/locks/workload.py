"""Uses a shared file system in a guest.

write DIR FLAG NODE...  writes files and counts, and reports each success on the second serial port;
                        while the file FLAG exists, it renames spare files instead of creating files
verify DIR RUN:COUNT... prints the files of these runs that are missing or damaged
rate FILE SECONDS       prints how often a second it can take and release an fcntl lock
"""

import fcntl
import hashlib
import itertools
import os
import sys
import time

NUMBER_BYTES = 20
SPARE_FILES = 40


def content(name: str) -> bytes:
    """Returns what a file must hold. Some files fit into their inode, and others need blocks."""
    checksum = hashlib.shake_128(name.encode())
    return checksum.digest(32 + 32 * checksum.digest(1)[0])


def open_shared(name: str) -> int:
    return os.open(name, os.O_RDWR | os.O_CREAT, 0o600)


def read_number(file: int) -> int:
    return int(os.pread(file, NUMBER_BYTES, 0) or 0)


def write_number(file: int, number: int) -> None:
    os.pwrite(file, b"%*d" % (NUMBER_BYTES, number), 0)


def spare_folder() -> str:
    return f"spare-{os.uname().nodename}"


def provide_file(name: str, may_create: bool) -> bool:
    """Provides an empty file of this name. Returns False if that needs a spare file, and none is left."""
    spares = os.listdir(spare_folder())
    if may_create:
        for _ in range(SPARE_FILES - len(spares)):
            os.mknod(f"{spare_folder()}/{os.urandom(6).hex()}")
        os.mknod(name)
    elif spares:
        os.rename(f"{spare_folder()}/{spares[0]}", name)
    return may_create or bool(spares)


def write_file(name: str, folder: int) -> None:
    with open(name, "r+b") as file:
        file.write(content(name))
        file.flush()
        os.fsync(file.fileno())
    os.fsync(folder)


def increment(counter: int) -> int:
    fcntl.lockf(counter, fcntl.LOCK_EX)
    count = read_number(counter) + 1
    # Without the lock, another node would now read the same number.
    time.sleep(0.1)
    write_number(counter, count)
    os.fsync(counter)
    fcntl.lockf(counter, fcntl.LOCK_UN)
    return count


def take_over(claim: int) -> int:
    """Clears another node's claim if its lock is free. Returns the run that had made the claim, or 0."""
    try:
        fcntl.lockf(claim, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return 0
    run = read_number(claim)
    if run:
        write_number(claim, 0)
    fcntl.lockf(claim, fcntl.LOCK_UN)
    return run


def write(words: list[str]) -> None:
    """Each run holds the lock on its node's claim until it ends, and keeps trying those of the other nodes."""
    flag, *nodes = words
    run, files = int.from_bytes(os.urandom(6), "big"), 0
    port = os.open("/dev/ttyS1", os.O_WRONLY | os.O_NOCTTY)

    def report(kind: str, number: int) -> None:
        # A loss of power can cut a line short.
        os.write(port, f"\n{kind} {run} {number} end\n".encode())

    os.makedirs(spare_folder(), exist_ok=True)
    folder, counter = os.open(".", os.O_RDONLY), open_shared("counter")
    claims = {node: open_shared(f"claim-{node}") for node in nodes}
    own = claims.pop(os.uname().nodename)
    fcntl.lockf(own, fcntl.LOCK_EX)
    write_number(own, run)
    os.fsync(own)
    for number in itertools.count(1):
        for claim in claims.values():
            if ended := take_over(claim):
                report("freed", ended)
        if read_number(own) != run:
            report("robbed", number)
        name = f"{run}-{files + 1}"
        if provide_file(name, may_create=not os.path.exists(flag)):
            write_file(name, folder)
            files += 1
            report("file", files)
        report("count", increment(counter))
        time.sleep(1)


def verify(runs: list[str]) -> None:
    for run, count in (word.split(":") for word in runs):
        for name in (f"{run}-{number + 1}" for number in range(int(count))):
            try:
                with open(name, "rb") as file:
                    if file.read() != content(name):
                        print(f"{name}: wrong content")
            except OSError as error:
                print(f"{name}: {error.strerror}")


def rate(name: str, seconds: float) -> None:
    file, count, began = open_shared(name), 0, time.monotonic()
    while time.monotonic() < began + seconds:
        fcntl.lockf(file, fcntl.LOCK_EX)
        fcntl.lockf(file, fcntl.LOCK_UN)
        count += 1
    print(round(count / (time.monotonic() - began)))


def main(verb: str, path: str, *words: str) -> None:
    if verb == "rate":
        rate(path, float(words[0]))
        return
    if not os.path.ismount(path):
        sys.exit(f"nothing is mounted on {path}")
    os.chdir(path)
    {"write": write, "verify": verify}[verb](list(words))


if __name__ == "__main__":
    main(*sys.argv[1:])
