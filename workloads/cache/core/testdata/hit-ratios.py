"""Prints libCacheSim's hit counts for the traces that src/eviction/hit_ratio_tests.rs also generates.

Run it in a fresh environment, and only to add a sequence or a size:
    python3 -m venv /tmp/v && /tmp/v/bin/pip install libcachesim==0.3.5 && /tmp/v/bin/python hit-ratios.py > hit-ratios.csv
"""
import libcachesim

REQUESTS = 200_000
SIZES = [500, 4000]
MASK = (1 << 64) - 1


class Random:
    def __init__(self, seed):
        self.state = seed

    def below(self, end):
        self.state = (self.state * 6364136223846793005 + 1442695040888963407) & MASK
        return (self.state >> 33) % end

    def popular(self):
        """Key k about 1/k as often as key 1."""
        return self.below(1 << self.below(17))


def zipf(_):
    random = Random(1)
    return (random.popular() for _ in range(REQUESTS))


def scans(_):
    """Every now and then a thousand keys in a row that come back much later."""
    random = Random(2)
    for at in range(REQUESTS):
        yield 1_000_000 + at // 5000 % 20 * 1000 + at % 1000 if at % 5000 < 1000 else random.popular()


def loops(size):
    """Half of the requests go round a few more keys than there is room for."""
    random = Random(3)
    for at in range(REQUESTS):
        yield 1_000_000 + at // 2 % (size * 3 // 4) if at % 2 else random.popular()


def shifts(_):
    """Four times other keys become popular."""
    random = Random(4)
    return (at // 50_000 * 10_000 + random.popular() for at in range(REQUESTS))


POLICIES = {
    "s3fifo": libcachesim.S3FIFO,
    "lru": libcachesim.LRU,
    "lfu": libcachesim.LFU,
    "arc": libcachesim.ARC,
    "sieve": libcachesim.Sieve,
}

print("sequence,size,policy,hits")
for sequence in [zipf, scans, loops, shifts]:
    for size in SIZES:
        for name, policy in POLICIES.items():
            cache = policy(cache_size=size)
            request = libcachesim.Request()
            request.obj_size = 1
            hits = 0
            for key in sequence(size):
                request.obj_id = key
                hits += cache.get(request)
            print(f"{sequence.__name__},{size},{name},{hits}")
