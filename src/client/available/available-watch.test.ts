/** Tests watches on an available space against fake servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type {
  AvailableWatchRequest,
  AvailableWatchResponse,
  AvailableChange as WireChange,
} from '../../protocol/wire/index.ts'
import { AVAILABLE_WATCH, AVAILABLE_WATCH_RESPONSE, VALUE_TYPE } from '../../protocol/wire/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { AvailableChange } from './available-change.ts'
import { createAvailableWatches, type AvailableWatches } from './available-watch.ts'
import { createOwnWrites } from './read-your-writes.ts'
import { codecs } from '../base/codec.ts'
import type { StreamHandlers } from '../rpc/connection.ts'
import { createSignals } from '../rpc/cancellation.ts'
import { createStreamPool } from '../rpc/stream-pool.ts'

/** One stream, as its server sees it. */
type Served = {
  readonly asked: AvailableWatchRequest
  answer(response: Partial<AvailableWatchResponse>): void
  end(code?: number): void
}

type Play = {
  readonly watches: AvailableWatches
  /** Resolves with the next stream that the client opens. */
  readonly next: () => Promise<Served>
}

function body(name: string, tell: (play: Play) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const { world } = simulation.process('client')
    const streams: Served[] = []
    const stream = (_: unknown, opened: (stream: never) => void, handlers: StreamHandlers): (() => void) => {
      const served = {
        answer: (response: Partial<AvailableWatchResponse>) =>
          handlers.onMessage(AVAILABLE_WATCH_RESPONSE.encode({ changes: [], token: EMPTY, reset: false, ...response })),
        end: (code = GRPC_STATUS.unavailable) =>
          handlers.onEnd({ status: { code, message: 'gone' }, outcome: 'answered', message: undefined }),
      }
      const send = (message: Uint8Array): boolean => {
        const asked = AVAILABLE_WATCH.decode(message)
        assert.ok(asked.ok)
        streams.push({ ...served, asked: asked.value })
        return true
      }
      world.clock.setTimer(1, () => opened({ send, halfClose() {}, pause() {}, resume() {}, cancel() {} } as never))
      return () => undefined
    }
    const connection = {
      address: 'a',
      call: () => () => false,
      stream,
      ensureHandshake() {},
      resetHandshake() {},
      close() {},
    }
    const servers = {
      world,
      connections: [connection],
      renew: () => false,
      choose: () => 0,
      authorize: (done: (metadata: Map<string, string>) => void) => done(new Map()),
    }
    const streamPool = createStreamPool(servers, () => [connection])
    const watches = createAvailableWatches({ streamPool, signals: createSignals(), own: createOwnWrites() })
    const next = async (): Promise<Served> => {
      while (streams.length === 0) await simulation.sleep(1)
      return streams.shift() as Served
    }
    await simulation.runAsync(async () => {
      await tell({ watches, next })
      watches.close()
    })
  })
}

const TOKEN = Uint8Array.of(1)

function element(name: string, value: Uint8Array): WireChange {
  const nothing = { map: EMPTY, removed: false, values: [], sum: 0n, leftMs: 0, endingSum: 0n }
  return { type: VALUE_TYPE.set, name: utf8(name), element: value, ...nothing }
}

body('reports a reset even if the watch has delivered no change yet', async (play) => {
  const watch = play.watches.open(EMPTY, {})
  const changes = watch[Symbol.asyncIterator]()
  const server = await play.next()
  server.answer({ token: TOKEN })
  await watch.started
  server.answer({ reset: true })
  server.answer({ changes: [element('ann', utf8('pen'))], token: TOKEN })
  assert.deepEqual((await changes.next()).value, { type: 'reset' })
  assert.deepEqual((await changes.next()).value, { type: 'set', name: 'ann', element: 'pen', has: true })
})

body('restarts from scratch if the server is lost before sending a token', async (play) => {
  const watch = play.watches.open(EMPTY, {})
  const first = await play.next()
  assert.equal(first.asked.existing, false)
  first.answer({ changes: [element('ann', utf8('pen'))] })
  await watch.started
  first.end()
  const { asked } = await play.next()
  assert.deepEqual([asked.existing, asked.token.length], [true, 0])
})

body('rejects a watch beyond the limit or after close', async ({ watches }) => {
  const first = watches.open(EMPTY, {})
  for (let i = 1; i < 10_000; i++) watches.open(EMPTY, {})
  await assert.rejects(watches.open(EMPTY, {}).started, { code: 'too-many-requests' })
  first.close()
  const last = watches.open(EMPTY, {})
  watches.close()
  await assert.rejects(last.started, /closed before/)
  await assert.rejects(watches.open(EMPTY, {})[Symbol.asyncIterator]().next(), /the client is closed/)
})

body('fails if all servers are at their watch limit, unless already established', async (play) => {
  const refused = play.watches.open(EMPTY, {})
  const first = await play.next()
  first.end(GRPC_STATUS.resourceExhausted)
  await assert.rejects(refused.started, { code: 'too-many-requests' })

  const watch = play.watches.open(EMPTY, {})
  const before = await play.next()
  before.answer({ token: TOKEN })
  before.end()
  const full = await play.next()
  full.end(GRPC_STATUS.resourceExhausted)
  assert.deepEqual((await play.next()).asked.token, TOKEN)
  watch.close()
})

body('a watch with `existing` starts without a reset', async (play) => {
  const watch = play.watches.open(EMPTY, { existing: true, once: true })
  const server = await play.next()
  server.answer({ reset: true })
  server.answer({ changes: [element('ann', utf8('pen'))], token: TOKEN })
  const heard: unknown[] = []
  for await (const change of watch) heard.push(change)
  assert.deepEqual(heard, [{ type: 'set', name: 'ann', element: 'pen', has: true }])
})

body('an undecodable value throws only when it is read', async (play) => {
  const watch = play.watches.open(EMPTY, { codec: codecs.json(), existing: true, once: true })
  const server = await play.next()
  const register = { ...element('photo', EMPTY), type: VALUE_TYPE.register }
  const values = ['1', 'dark'].map((value) => ({ value: utf8(value), timeMs: 1 }))
  const changes = [element('ann', utf8('book')), { ...register, values }, element('ann', utf8('"pen"'))]
  server.answer({ changes, token: TOKEN })
  const heard: AvailableChange<unknown>[] = []
  for await (const change of watch) heard.push(change)
  const [book, photo, pen] = heard
  assert.equal(JSON.stringify(pen), '{"type":"set","name":"ann","element":"pen","has":true}')
  assert.ok(book?.type === 'set' && photo?.type === 'register')
  assert.throws(() => book.element, { code: 'codec-failed' })
  assert.throws(() => photo.values, { code: 'codec-failed' })
  assert.deepEqual([book.bytes, photo.bytes], [utf8('book'), [utf8('1'), utf8('dark')]])
  // Printing, spreading or logging the change must not throw.
  assert.deepEqual({ ...book }, { type: 'set', name: 'ann', has: true, bytes: utf8('book') })
})
