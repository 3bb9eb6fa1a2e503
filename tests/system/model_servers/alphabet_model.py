"""A language model in the format GGUF that recites the alphabet for ever. So a test sees each lost or repeated token.

Each letter has one dimension of the embedding, and any other token counts as `z`. The only layer is all zeros, so the
embedding reaches the output unchanged, where it selects the next letter.
"""

import math
import struct
from string import ascii_lowercase as LETTERS

WIDTH = 64
ALIGNMENT = 32
NORMAL, UNKNOWN, CONTROL, BYTE = 1, 2, 3, 6
VOCABULARY = {"<unk>": UNKNOWN, "<s>": CONTROL, "</s>": CONTROL, **{f"<0x{byte:02X}>": BYTE for byte in range(256)},
              **dict.fromkeys(LETTERS, NORMAL)}
UINT32, INT32, FLOAT32, STRING, ARRAY = 4, 5, 6, 8, 9
METADATA = [
    ("general.architecture", STRING, "llama"),
    ("general.file_type", UINT32, 0),
    ("llama.block_count", UINT32, 1),
    ("llama.context_length", UINT32, 4096),
    ("llama.embedding_length", UINT32, WIDTH),
    ("llama.feed_forward_length", UINT32, WIDTH),
    ("llama.attention.head_count", UINT32, 1),
    ("llama.attention.head_count_kv", UINT32, 1),
    ("llama.attention.layer_norm_rms_epsilon", FLOAT32, 1e-6),
    ("tokenizer.ggml.model", STRING, "llama"),
    ("tokenizer.ggml.tokens", STRING, list(VOCABULARY)),
    ("tokenizer.ggml.scores", FLOAT32, [0] * len(VOCABULARY)),
    ("tokenizer.ggml.token_type", INT32, list(VOCABULARY.values())),
]


def encode(kind: int, value) -> bytes:
    if kind == STRING:
        return struct.pack("<Q", len(value)) + value.encode("ascii")
    return struct.pack({UINT32: "<I", INT32: "<i", FLOAT32: "<f"}[kind], value)


def encode_with_type(kind: int, value) -> bytes:
    if isinstance(value, list):
        return struct.pack("<IIQ", ARRAY, kind, len(value)) + b"".join(encode(kind, item) for item in value)
    return encode(UINT32, kind) + encode(kind, value)


def tensors():
    """Yields the name, the dimensions and the values of each one."""
    embedding, output = ([0.0] * WIDTH * len(VOCABULARY) for _ in range(2))
    for row, token in enumerate(VOCABULARY):
        embedding[row * WIDTH + LETTERS.index(token if token in LETTERS else "z")] = 1
        if token in LETTERS:
            output[row * WIDTH + (LETTERS.index(token) - 1) % len(LETTERS)] = 10
    yield "token_embd", (WIDTH, len(VOCABULARY)), embedding
    yield "output", (WIDTH, len(VOCABULARY)), output
    for name in "output_norm", "blk.0.attn_norm", "blk.0.ffn_norm":
        yield name, (WIDTH,), [1] * WIDTH
    for name in "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down":
        yield f"blk.0.{name}", (WIDTH, WIDTH), [0] * WIDTH * WIDTH


def gguf() -> bytes:
    version, float_tensor = 3, 0
    index, weights = [], bytearray()
    for name, dimensions, values in tensors():
        index.append(encode(STRING, f"{name}.weight") + encode(UINT32, len(dimensions)) +
                     struct.pack(f"<{len(dimensions)}QIQ", *dimensions, float_tensor, len(weights)))
        weights += struct.pack(f"<{len(values)}f", *values)
    header = b"".join([struct.pack("<4sIQQ", b"GGUF", version, len(index), len(METADATA)),
                       *(encode(STRING, key) + encode_with_type(kind, value) for key, kind, value in METADATA), *index])
    return header.ljust(math.ceil(len(header) / ALIGNMENT) * ALIGNMENT, b"\0") + weights


def is_recital(text: str, length: int) -> bool:
    return len(text) == length and text in LETTERS * (length // len(LETTERS) + 2)
