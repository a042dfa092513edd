import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import fc from 'fast-check'
import { concatBytes, utf8 } from '../../platform/base/index.ts'
import { MAX_RECORD_BYTES } from '../../protocol/wire/index.ts'
import { createFrameReader, createRecordWriter, type FrameReader, RECORD_HEAD_BYTES } from './framing.ts'
import { createTagger } from './secrets.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const KEY = new Uint8Array(32).fill(3)
const MAX_FRAME_BYTES = 1_048_576
const tagger = createTagger(KEY, undefined)

const writerOf = (): ReturnType<typeof createRecordWriter> => createRecordWriter(tagger)
const readerOf = (maxFrameBytes = MAX_FRAME_BYTES): FrameReader => createFrameReader(tagger, maxFrameBytes)

/** Reads all frames from the chunks. They are copied, so that the test notices memory that is used again. */
function read(reader: FrameReader, chunks: Iterable<Uint8Array>): Uint8Array[] {
  const frames: Uint8Array[] = []
  for (const chunk of chunks) {
    reader.push(chunk)
    for (let frame = reader.next(); frame !== undefined; frame = reader.next()) frames.push(frame.slice())
  }
  return frames
}

/** Splits the bytes into pieces, cycling through `sizes`. */
function* splitInto(bytes: Uint8Array, sizes: readonly number[]): Generator<Uint8Array> {
  let at = 0
  for (let i = 0; at < bytes.length; i++) {
    const size = sizes[i % sizes.length] ?? 1
    yield bytes.slice(at, at + size)
    at += size
  }
}

const someFrame = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.integer({ min: 0, max: 3 * MAX_RECORD_BYTES }).map((size) => new Uint8Array(size).map((_, i) => i * 7 + size)),
)

test('frames round-trip however they are batched and split', () => {
  fc.assert(
    fc.property(
      fc.array(fc.array(someFrame, { minLength: 1, maxLength: 6 }), { minLength: 1, maxLength: 4 }),
      fc.array(fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: 100_000 })), {
        minLength: 1,
        maxLength: 5,
      }),
      fc.array(fc.nat(10), { minLength: 1, maxLength: 5 }),
      (writes, sizes, parts) => {
        const writer = writerOf()
        const stream: Uint8Array[] = []
        for (const [i, frames] of writes.entries()) {
          stream.push(writer.frames(frames.map((frame, j) => split(frame, parts[(i + j) % parts.length] ?? 1))))
          if (i % 2 === 0) stream.push(writer.heartbeat())
        }
        const reader = readerOf()
        assert.deepEqual(read(reader, splitInto(concatBytes(stream), sizes)), writes.flat())
        assert.equal(reader.failure, undefined)
      },
    ),
    { seed: SEED, numRuns: 60 },
  )
})

function split(frame: Uint8Array, parts: number): Uint8Array[] {
  const size = Math.max(1, Math.ceil(frame.length / Math.max(1, parts)))
  return [...splitInto(frame, [size])]
}

test('a record is length, tag and length-prefixed frames, and the tag matches node:crypto', () => {
  const writer = writerOf()
  writer.heartbeat()
  const out = writer.frames([[utf8('ab'), utf8('c')], []])
  const body = Uint8Array.of(0, 0, 0, 3, 97, 98, 99, 0, 0, 0, 0)
  const sequence = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1)
  const length = Uint8Array.of(0, 0, 0, body.length)
  const tag = createHmac('sha256', KEY).update(sequence).update(length).update(body).digest().subarray(0, 16)
  // The first 15 bits are computed from the other 17.
  const word = Uint8Array.of(0x6a, 0x98, 0, body.length)
  assert.deepEqual(out, concatBytes([word, tag, body]))
})

test('the native and the portable HMAC produce the same tags', () => {
  const native = createTagger(
    KEY,
    (key, parts) => new Uint8Array(createHmac('sha256', key).update(concatBytes(parts)).digest()),
  )
  for (const [sequence, size] of [
    [0, 0],
    [1, 1],
    [2 ** 32 + 5, 1000],
    [2 ** 52, 65_536],
  ] as const) {
    const body = new Uint8Array(size).fill(size)
    assert.deepEqual(native(sequence, body), tagger(sequence, body))
  }
})

/** Three records: two frames, a heartbeat, and one frame. */
function small(): { stream: Uint8Array; records: Uint8Array[]; frames: Uint8Array[] } {
  const writer = writerOf()
  const frames = [utf8('first'), utf8('second, longer'), utf8('third')]
  const records = [
    writer.frames(frames.slice(0, 2).map((frame) => [frame])),
    writer.heartbeat(),
    writer.frames(frames.slice(2).map((frame) => [frame])),
  ]
  return { stream: concatBytes(records), records, frames }
}

test('every bit flip is detected, and only the intact frames before it are delivered', () => {
  const { stream, frames } = small()
  for (let bit = 0; bit < stream.length * 8; bit++) {
    const bytes = stream.slice()
    bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7))
    const reader = readerOf()
    const got = read(reader, [bytes])
    assert.deepEqual(got, frames.slice(0, got.length), `bit ${bit}`)
    assert.ok(got.length < frames.length, `bit ${bit}`)
    assert.equal(reader.failure?.code, 'protocol-error', `bit ${bit}`)
  }
})

test('dropped, replayed, reordered and cross-session or reflected records are detected', () => {
  const { records } = small()
  const [one, two, three] = records as [Uint8Array, Uint8Array, Uint8Array]
  const wrong = [[two], [three], [one, three], [one, one], [one, two, two], [two, one], [one, two, one]]
  for (const order of wrong) {
    const reader = readerOf()
    read(reader, order)
    assert.equal(reader.failure?.code, 'protocol-error')
    // The reader stays broken.
    assert.deepEqual(read(reader, records), [])
  }
  const other = createFrameReader(createTagger(new Uint8Array(32).fill(4), undefined), MAX_FRAME_BYTES)
  assert.deepEqual(read(other, records), [])
  assert.equal(other.failure?.code, 'protocol-error')
})

test('a corrupt record length is detected at once, whatever the size', () => {
  for (const sizeBytes of [0, 1, 100, 4_095, 32_768, 65_536 - 4]) {
    const record = sizeBytes === 0 ? writerOf().heartbeat() : writerOf().frames([[new Uint8Array(sizeBytes)]])
    for (let bit = 0; bit < 32; bit++) {
      const head = record.slice(0, RECORD_HEAD_BYTES)
      head[bit >> 3] = (head[bit >> 3] as number) ^ (1 << (bit & 7))
      const reader = readerOf()
      read(reader, [head])
      assert.equal(reader.failure?.code, 'protocol-error', `${sizeBytes} bytes, bit ${bit}`)
    }
  }
})

test('oversized lengths are rejected before any allocation', () => {
  const record = readerOf()
  read(record, [Uint8Array.of(0, 1, 0, 1), new Uint8Array(16)])
  assert.match(record.failure?.message ?? '', /length was modified/)

  const whole = writerOf().frames([[new Uint8Array(100)]])
  const frame = readerOf(99)
  assert.deepEqual(read(frame, [whole]), [])
  assert.match(frame.failure?.message ?? '', /frame of 100 bytes/)
  assert.equal(read(readerOf(100), [whole]).length, 1)
})

test('hostile bytes never throw and never yield a forged frame', () => {
  const { stream } = small()
  fc.assert(
    fc.property(
      fc.nat(stream.length),
      fc.uint8Array({ minLength: 1, maxLength: 300 }),
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 3 }),
      (keep, junk, sizes) => {
        const bytes = concatBytes([stream.subarray(0, keep), junk])
        if (stream.subarray(0, bytes.length).every((byte, i) => byte === bytes[i])) return
        const clean = read(readerOf(), [stream.subarray(0, keep)])
        const got = read(readerOf(), splitInto(bytes, sizes))
        // The changed bytes may happen to complete a record.
        assert.ok(got.length <= 3 && got.length >= clean.length)
        assert.deepEqual(got.slice(0, clean.length), clean)
      },
    ),
    { seed: SEED, numRuns: 500 },
  )
})

/** Counts the bytes that `Uint8Array.set` copies while `run` runs. */
function copiedBytes(t: TestContext, run: () => void): number {
  const { mock } = t.mock.method(Uint8Array.prototype, 'set')
  run()
  mock.restore()
  return mock.calls.reduce((sum, { arguments: [from] }) => sum + from.length, 0)
}

test('a large fragmented frame is copied at most twice, and contiguous small frames hardly at all', (t) => {
  const bigBytes = 4 * 1_048_576
  const big = writerOf().frames([[new Uint8Array(bigBytes)]])
  const chunks = [...splitInto(big, [1000])]
  const reader = readerOf(bigBytes)
  let frames = 0
  const ofBig = copiedBytes(t, () => {
    for (const chunk of chunks) {
      reader.push(chunk)
      while (reader.next() !== undefined) frames++
    }
  })
  assert.equal(frames, 1)
  // The hash also copies a few bytes at the ends of each record, which is not the reader's doing.
  const records = Math.ceil(bigBytes / MAX_RECORD_BYTES) + 1
  assert.ok(ofBig <= 2 * big.length + records * 128, `${ofBig} of ${big.length}`)

  const many = writerOf().frames(Array.from({ length: 500 }, () => [new Uint8Array(100)]))
  const second = readerOf()
  let count = 0
  const ofMany = copiedBytes(t, () => {
    second.push(many)
    while (second.next() !== undefined) count++
  })
  assert.equal(count, 500)
  assert.ok(ofMany <= 500 * 4 + RECORD_HEAD_BYTES + 256, `${ofMany}`)
})
