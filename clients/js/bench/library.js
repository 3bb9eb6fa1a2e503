// @msgpack/msgpack, with the options that come closest to src/msgpack.ts.

import { Decoder, Encoder } from "@msgpack/msgpack";

const encoder = new Encoder({ useBigInt64: true, ignoreUndefined: true, maxDepth: 512 });
const decoder = new Decoder({ useBigInt64: true });

export const encode = encoder.encode.bind(encoder);
export const decode = decoder.decode.bind(decoder);
