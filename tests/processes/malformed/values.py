"""Values at the edges of their types, and mutations that put them into valid requests."""

INTEGERS = [0, 1, -1, 2, 3, -2, 10, 255, 65536, 10**9, 10**12, 10**15, 10**18] + [
    sign * (2**bits + offset) for bits in (15, 31, 32, 48, 53, 62, 63, 64) for offset in (-1, 0) for sign in (1, -1)
]
NUMBERS = [str(it) for it in INTEGERS] + ["nan", "inf", "-inf", "1e308", "-1e308", "1e-320", "1e999999999", "0.5", "-0", "9" * 400]
TEXTS = ["", " ", "a", "b", "é", "aé€😀" * 70, "\0", "\r\n", "%", "/", "..", "*", "[", "\\", "{", "{}", "x" * 300, "x" * 70000, "(" * 5000]
TIMES = ["0000-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "1969-12-31T23:59:59Z", "9999-12", "0000-00", "2027-02-30"] + [
    f"{number}{unit}" for number in (0, -1, 2**63 - 1, 2**64 - 1, 10**12) for unit in ("ms", "s", "h", "d", "Gi", "m")
]


def text(rng):
    return rng.choice(rng.choice([TEXTS, TEXTS, NUMBERS, TIMES]))


def integer(rng, bits, is_signed=True):
    """Half of the results are small, so that a request often passes its other checks."""
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if is_signed else (0, 2**bits - 1)
    return max(low, min(high, rng.choice(INTEGERS if rng.random() < 0.5 else [0, 0, 1, -1, 2])))


def mutate_json(value, rng):
    """Returns a copy with one changed, removed or repeated part."""
    if isinstance(value, dict | list) and value and rng.random() < 0.93:
        copy = value.copy()
        at = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
        action = rng.random()
        if action < 0.06:
            del copy[at]
        elif action < 0.12 and isinstance(value, list):
            copy.append(value[at])
        else:
            copy[at] = mutate_json(value[at], rng)
        return copy
    if isinstance(value, str) and rng.random() < 0.9:
        at = rng.randrange(len(value) + 1)
        number = rng.choice(NUMBERS)
        with_number = " ".join(number if word.isdigit() else word for word in value.split(" "))
        return rng.choice([text(rng), text(rng), with_number, value[:at], value[:at] + text(rng) + value[at:]])
    if isinstance(value, int | float) and rng.random() < 0.9:
        return rng.choice(INTEGERS + [0.5, 1e308])
    return rng.choice([None, True, False, [], {}, [{}], -1, "a"])


def mutate_bytes(data, rng):
    data = bytearray(data)
    for _ in range(rng.randrange(1, 4)):
        at = rng.randrange(len(data) + 1)
        data[at : at + rng.randrange(3)] = rng.choice([b"", b"\0", b"\xff" * 4, b"\x7f\xff\xff\xff", b"\x80", rng.randbytes(1)])
    return bytes(data)
