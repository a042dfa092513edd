/** Every kind of source, failing in every way at every point: an upload gets exactly its bytes, or an error. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { PassThrough, Readable, Writable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ObjectRequests } from './requests.ts'
import { openSource, type UploadSource } from './source.ts'

const require = createRequire(import.meta.url)
const older = require('readable-stream') as { PassThrough: typeof PassThrough; Readable: typeof Readable }

const FAILED = 'failed'
const ERROR = new Error('the source has failed')
const CHUNKS = ['first,', 'x'.repeat(70_000), ',last']

const STREAMS: Readonly<Record<string, () => Readable>> = {
  Readable: () => new Readable({ read() {} }),
  'Readable without autoDestroy': () => new Readable({ read() {}, autoDestroy: false }),
  PassThrough: () => new PassThrough(),
  'Readable of readable-stream 3': () => new older.Readable({ read() {} }),
  'PassThrough of readable-stream 3': () => new older.PassThrough(),
}

function feed(stream: Readable, chunk: string | null): void {
  if (!('write' in stream)) stream.push(chunk)
  else if (chunk === null) (stream as PassThrough).end()
  else (stream as PassThrough).write(chunk)
}

const ENDINGS: Readonly<Record<string, (stream: Readable) => unknown>> = {
  end: (stream) => feed(stream, null),
  'destroy with an error': (stream) => stream.destroy(ERROR),
  'destroy silently': (stream) => stream.destroy(),
  'emit an error': (stream) => stream.emit('error', ERROR),
  'emit an error, and end': (stream) => [stream.emit('error', ERROR), feed(stream, null)],
}

/** What else happens to the stream, right after the call. */
const BYSTANDERS: Readonly<Record<string, (stream: Readable) => unknown>> = {
  nothing() {},
  'a progress bar': (stream) => stream.on('data', () => {}),
  'the resume of a child process that exits': (stream) => stream.resume(),
}

const open = (body: unknown): UploadSource => openSource({ usedStreams: new WeakSet() } as ObjectRequests, body)

async function contentOf(opened: () => UploadSource): Promise<string> {
  try {
    const source = opened()
    let content = ''
    for (let next = await source.read(); next.done !== true; next = await source.read()) content += String(next.value)
    return content
  } catch {
    return FAILED
  }
}

/** Runs the steps, one in each turn. `put` is called before the step `callAt`, and has its turn before `readAt`. */
async function play(
  steps: readonly (() => unknown)[],
  call: () => UploadSource,
  callAt: number,
  readAt: number,
): Promise<string | undefined> {
  let source: UploadSource
  let content: Promise<string> | undefined
  for (let at = 0; at <= steps.length; at++) {
    if (at === callAt) source = call()
    if (at === readAt) content = contentOf(() => source)
    steps[at]?.()
    await nextTurn()
  }
  return content
}

/** After `count` chunks comes the last step. The call may follow that only if it leaves a trace in the source. */
function* timings(leavesTrace: boolean): Generator<{ count: number; callAt: number; readAt: number }> {
  for (let count = 0; count <= CHUNKS.length; count++)
    for (let callAt = 0; callAt <= count + Number(leavesTrace); callAt++)
      for (let readAt = callAt; readAt <= count + 1; readAt++) yield { count, callAt, readAt }
}

for (const [kind, create] of Object.entries(STREAMS))
  test(`a ${kind} is read whole or fails, whenever the upload has its turn`, async () => {
    for (const [ending, finish] of Object.entries(ENDINGS))
      for (const [bystander, interfere] of Object.entries(BYSTANDERS))
        for (const { count, callAt, readAt } of timings(!ending.startsWith('emit'))) {
          const stream = create().on('error', () => {})
          const chunks = CHUNKS.slice(0, count)
          const steps = [...chunks.map((chunk) => () => feed(stream, chunk)), () => finish(stream)]
          const call = (): UploadSource => {
            const source = open(stream)
            interfere(stream)
            return source
          }
          const isRight = (await play(steps, call, callAt, readAt)) === (ending === 'end' ? chunks.join('') : FAILED)
          assert.ok(isRight, JSON.stringify({ ending, bystander, count, callAt, readAt }))
        }
  })

test('a web stream or a generator is read whole or fails, even with an undefined error', async () => {
  async function* generator(stream: ReadableStream<string>): AsyncGenerator<string> {
    yield* stream
  }
  for (const wrap of [(stream: ReadableStream<string>): unknown => stream, generator])
    for (const ending of ['end', ERROR, undefined])
      for (const { count, callAt, readAt } of timings(true)) {
        let controller: ReadableStreamDefaultController<string>
        const stream = new ReadableStream<string>({ start: (given) => void (controller = given) })
        const chunks = CHUNKS.slice(0, count)
        const finish = (): void => (ending === 'end' ? controller.close() : controller.error(ending))
        const steps = [...chunks.map((chunk) => () => controller.enqueue(chunk)), finish]
        const content = await play(steps, () => open(wrap(stream)), callAt, readAt)
        assert.ok(content === (ending === 'end' ? chunks.join('') : FAILED), `${count} ${callAt} ${readAt}`)
      }
})

test('a stream that another reader has used, or takes chunks from, never passes for whole', async () => {
  for (const [kind, create] of Object.entries(STREAMS)) {
    const [used, robbed, piped] = [create(), create(), create()]
    piped.pipe(new Writable({ highWaterMark: 1, write: (_chunk, _encoding, done) => void setImmediate(done) }))
    const [ofRobbed, ofPiped] = [open(robbed), contentOf(() => open(piped))]
    used.resume()
    for (const chunk of [...CHUNKS, null]) {
      for (const stream of [used, robbed, piped]) feed(stream, chunk)
      await nextTurn()
    }
    robbed.read(1)
    assert.equal(await contentOf(() => open(used)), FAILED, kind)
    assert.ok((await contentOf(() => ofRobbed)) === FAILED, kind)
    assert.ok([FAILED, CHUNKS.join('')].includes(await ofPiped), kind)
  }
})

test('a stream that emits an error and ends during the wait fails with that error', async () => {
  const stream = new PassThrough()
  const source = open(stream)
  stream.end('half').emit('error', ERROR)
  await assert.rejects(source.read(), ERROR)
})
