"""As much of HPACK (RFC 7541) as a client needs that has turned the dynamic table off."""

import io

# Appendix B is a canonical Huffman code, so the symbols of each length define it. Longer codes do not occur in gRPC's headers.
SYMBOLS_BY_LENGTH = {
    5: "012aceiost",
    6: " %-./3456789=A_bdfghlmnpru",
    7: ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    8: "&*,;XZ",
    10: '!"()?',
    11: "'+|",
    12: "#>",
    13: "\0$@[]~",
    14: "^}",
    15: "<`{",
}


def huffman_codes() -> dict[str, str]:
    codes, code = {}, 0
    for length in range(5, 16):
        for symbol in SYMBOLS_BY_LENGTH.get(length, ""):
            codes[f"{code:0{length}b}"] = symbol
            code += 1
        code <<= 1
    return codes


CODES = huffman_codes()


def encode(headers: dict[str, str]) -> bytes:
    def string(text: str) -> bytes:
        assert len(text) < 127 + 128
        return bytes([len(text)] if len(text) < 127 else [127, len(text) - 127]) + text.encode()

    return b"".join(b"\0" + string(name) + string(value) for name, value in headers.items())


def decode(block: bytes) -> dict[str, str]:
    """The headers with a literal value. A name of the static table is its index."""
    source = io.BytesIO(block)

    def integer(first: int, mask: int) -> int:
        value, shift, has_more = first & mask, 0, first & mask == mask
        while has_more:
            byte = source.read(1)[0]
            value += (byte & 127) << shift
            shift, has_more = shift + 7, byte > 127
        return value

    def string() -> str:
        first = source.read(1)[0]
        data = source.read(integer(first, 127))
        if first < 128:
            return data.decode()
        text = code = ""
        for bit in "".join(f"{it:08b}" for it in data):
            code += bit
            if code in CODES:
                text, code = text + CODES[code], ""
        return text

    headers = {}
    while first := source.read(1):
        if first[0] & 128:
            integer(first[0], 127)
        elif first[0] >> 5 == 1:
            integer(first[0], 31)
        else:
            index = integer(first[0], 63 if first[0] & 64 else 15)
            name = str(index) if index else string()
            headers[name] = string()
    return headers
