/** Tests the retry policy table in `retry-policy.ts` against scripted servers. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { GRPC_STATUS, type Metadata } from '../../protocol/http/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createInvoker } from './retry-policy.ts'
import { createSignals } from './cancellation.ts'
import type { Balancer } from './balancer.ts'
import { createBudget } from './retry-budget.ts'
import { createCredentials } from './credentials.ts'
import { createHedging } from './hedging.ts'
import type { CallResult, ServerIdentity, ServerConnection } from './connection.ts'

const SKEIN = { clusterId: 1n, memberId: 1n, appliedIndex: 5 }
const OTHER = { clusterId: 2n, memberId: 1n, appliedIndex: 5 }
const ETCD: ServerIdentity = undefined

type Seen = { readonly server: string; readonly session: string | undefined; readonly sequence: string | undefined }
/** Each answer takes `tookMs`, or a millisecond. */
type Scripted = { readonly who: ServerIdentity; readonly answers: readonly CallResult[]; readonly tookMs?: number }

const ok: CallResult = { status: { code: 0, message: '' }, outcome: 'answered', message: utf8('yes') }
const lost: CallResult = {
  status: { code: GRPC_STATUS.unavailable, message: 'gone' },
  outcome: 'unknown',
  message: undefined,
}
const down: CallResult = { ...lost, outcome: 'not-processed' }
const skeinSays = (code: string): CallResult => ({
  outcome: 'answered',
  message: undefined,
  status: { code: GRPC_STATUS.unavailable, message: code, metadata: new Map([['skein-code', code]]) },
})
const etcdSays = (code: number, message: string): CallResult => ({
  outcome: 'answered',
  message: undefined,
  status: { code, message: `etcdserver: ${message}` },
})

/** Chooses servers in the order of the endpoints, beginning with the one that was asked last. */
function inOrder(count: number): Balancer {
  let at = 0
  return {
    pick(avoid) {
      for (let i = 0; i < count; i++) if (!avoid.has((at + i) % count)) return (at + i) % count
      return undefined
    },
    began: (serverIndex) => void (at = serverIndex),
    isAvailable: () => true,
    ended() {},
    failed() {},
    healthy: [],
  }
}

const unasked = (): Promise<never> => Promise.reject(new Error('nobody has a password'))

/** Makes one call, and returns its result and what each server saw. A server repeats its last answer. */
async function asked(
  writes: boolean,
  servers: Readonly<Record<string, Scripted>>,
  timeoutMs = 5_000,
  resendWrites = true,
): Promise<{ result: string; message: string; seen: readonly Seen[]; tookMs: number }> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  const seen: Seen[] = []
  const connections = Object.entries(servers).map(([server, { who, answers, tookMs = 1 }]): ServerConnection => {
    let count = 0
    return {
      address: server,
      call(call, done) {
        const metadata: Metadata | undefined = call.metadata(who)
        const answer = metadata === undefined ? down : (answers[Math.min(count++, answers.length - 1)] as CallResult)
        if (metadata !== undefined)
          seen.push({ server, session: metadata.get('skein-session'), sequence: metadata.get('skein-seq') })
        world.clock.setTimer(tookMs, () => done(answer))
        return () => true
      },
      stream: () => () => {},
      ensureHandshake() {},
      resetHandshake() {},
      close() {},
    }
  })
  return simulation.runAsync(async () => {
    const invoker = createInvoker(world, {
      connections,
      resendWrites,
      balancer: inOrder(connections.length),
      signals: createSignals(),
      credentials: createCredentials(new Map(), undefined, unasked),
      retries: createBudget(world, { capacity: 100, perSecond: 20, perSuccess: 1 }),
      hedging: createHedging(false, createBudget(world, { capacity: 0, perSecond: 0, perSuccess: 0 })),
    })
    const deadlineMs = world.clock.monotonicMs() + timeoutMs
    const startMs = simulation.nowMs
    try {
      const value = await invoker.invoke({
        path: '/etcdserverpb.KV/Txn',
        message: new Uint8Array(0),
        writes,
        deadlineMs,
      })
      return { result: text(value), message: '', seen, tookMs: simulation.nowMs - startMs }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return { result: error.code, message: error.message, seen, tookMs: simulation.nowMs - startMs }
    }
  })
}

const servers = (seen: readonly Seen[]): string => seen.map(({ server }) => server).join('')

describe('retry policy', () => {
  test('reads and writes fail over from an unreachable server', async () => {
    for (const writes of [true, false]) {
      const { result, seen } = await asked(writes, {
        a: { who: ETCD, answers: [down] },
        b: { who: ETCD, answers: [ok] },
      })
      assert.deepEqual([result, servers(seen)], ['yes', 'ab'])
    }
  })

  test('with resendWrites off, a write has no session and is retried only if it had no effect', async () => {
    const b = { who: SKEIN, answers: [ok] }
    const unknown = await asked(true, { a: { who: SKEIN, answers: [lost] }, b }, 5_000, false)
    assert.deepEqual([unknown.result, servers(unknown.seen)], ['outcome-unknown', 'a'])
    assert.deepEqual(unknown.seen[0]?.session, undefined)
    const taken = await asked(true, { a: { who: SKEIN, answers: [down] }, b }, 5_000, false)
    assert.deepEqual([taken.result, servers(taken.seen)], ['yes', 'ab'])
  })

  test('fails after one round if all servers are unreachable, but waits out an election if leaderless', async () => {
    const of = async (answer: typeof down): Promise<readonly [unknown, string]> => {
      const { result, seen } = await asked(true, {
        a: { who: SKEIN, answers: [answer] },
        b: { who: SKEIN, answers: [answer] },
      })
      return [result, servers(seen)]
    }
    assert.deepEqual(await of(down), ['unreachable', 'ab'])
    const [result, seen] = await of(skeinSays('no-leader'))
    assert.equal(result, 'no-leader')
    assert.match(seen, /^ab[ab]{2,}$/)
  })

  test('reports no-leader rather than unreachable, whichever server was tried last', async () => {
    const alone = { who: SKEIN, answers: [skeinSays('no-leader')] }
    const gone = { who: SKEIN, answers: [down] }
    for (const cluster of [
      { a: alone, b: gone, c: gone },
      { a: gone, b: alone, c: gone },
      { a: gone, b: gone, c: alone },
    ])
      assert.equal((await asked(true, cluster)).result, 'no-leader')
  })

  test('fails over from a full disk, and reports disk-full after one round if all are full', async () => {
    const full = { who: SKEIN, answers: [skeinSays('disk-full')] }
    const one = await asked(true, { a: full, b: { who: SKEIN, answers: [ok] } })
    assert.equal(one.result, 'yes')
    const all = await asked(true, { a: full, b: full })
    assert.deepEqual([all.result, all.seen.length], ['disk-full', 2])
  })

  test('retries a transient rejection with backoff until it clears or the deadline passes', async () => {
    for (const refusal of ['too-many-requests', 'transfer-in-progress', 'not-leader']) {
      const answers = [skeinSays(refusal), skeinSays(refusal), ok]
      const { result, seen, tookMs } = await asked(true, { a: { who: SKEIN, answers } })
      assert.deepEqual([result, servers(seen)], ['yes', 'aaa'])
      assert.ok(tookMs > 3)
      // Nothing was applied, so all attempts share one session and sequence number.
      assert.equal(new Set(seen.map(({ session, sequence }) => `${session} ${sequence}`)).size, 1)
    }
    const { result, tookMs, seen } = await asked(true, { a: { who: SKEIN, answers: [skeinSays('too-many-requests')] } })
    assert.equal(result, 'too-many-requests')
    assert.ok(tookMs >= 5_000 && tookMs < 6_000, `${tookMs} ms`)
    assert.ok(seen.length < 40, `${seen.length} attempts`)
  })

  test('a lost read is retried on another server', async () => {
    const { result, seen } = await asked(false, { a: { who: ETCD, answers: [lost] }, b: { who: SKEIN, answers: [ok] } })
    assert.deepEqual([result, servers(seen)], ['yes', 'ab'])
    assert.equal(seen[1]?.session, undefined)
  })

  test('backs off from a server that resets calls with ENHANCE_YOUR_CALM', async () => {
    const calm: CallResult = { ...lost, status: { code: GRPC_STATUS.resourceExhausted, message: 'ENHANCE_YOUR_CALM' } }
    const read = await asked(false, { a: { who: ETCD, answers: [calm, calm, ok] } })
    assert.deepEqual([read.result, servers(read.seen)], ['yes', 'aaa'])
    assert.equal((await asked(false, { a: { who: ETCD, answers: [calm] } })).result, 'too-many-requests')
    // The server may have begun with the write before it reset the call.
    assert.equal((await asked(true, { a: { who: ETCD, answers: [calm, ok] } })).result, 'outcome-unknown')
  })

  test('a read is retried after an etcd leader change', async () => {
    const changed = { who: ETCD, answers: [etcdSays(GRPC_STATUS.unavailable, 'leader changed'), ok] }
    assert.equal((await asked(false, { a: changed })).result, 'yes')
  })

  test('etcd’s definite rejections with status unavailable fail over', async () => {
    const a = { who: ETCD, answers: [etcdSays(GRPC_STATUS.unavailable, 'rpc not supported for learner')] }
    for (const writes of [true, false]) {
      const { result, seen } = await asked(writes, { a, b: { who: ETCD, answers: [ok] } })
      assert.deepEqual([result, servers(seen)], ['yes', 'ab'])
    }
    const unhealthy = { who: ETCD, answers: [etcdSays(GRPC_STATUS.unavailable, 'unhealthy cluster')] }
    assert.equal((await asked(true, { a: unhealthy })).result, 'unhealthy-cluster')
  })

  test('a write lost at etcd is never retried', async () => {
    for (const answer of [
      lost,
      etcdSays(GRPC_STATUS.unavailable, 'request timed out'),
      etcdSays(GRPC_STATUS.unavailable, 'server stopped'),
      etcdSays(GRPC_STATUS.unavailable, 'leader changed'),
      etcdSays(GRPC_STATUS.unknown, 'raft proposal dropped'),
      etcdSays(GRPC_STATUS.deadlineExceeded, 'context deadline exceeded'),
    ]) {
      const { result, seen } = await asked(true, {
        a: { who: ETCD, answers: [answer] },
        b: { who: ETCD, answers: [ok] },
      })
      assert.deepEqual([result, servers(seen)], ['outcome-unknown', 'a'], answer.status.message)
      assert.equal(seen[0]?.session, undefined)
    }
  })

  test('a write that etcd rejects for quota has an unknown outcome', async () => {
    const full = etcdSays(GRPC_STATUS.resourceExhausted, 'mvcc: database space exceeded')
    const write = await asked(true, { a: { who: ETCD, answers: [full] }, b: { who: ETCD, answers: [ok] } })
    assert.deepEqual([write.result, servers(write.seen)], ['outcome-unknown', 'a'])
    assert.match(write.message, /database space exceeded/)
    // Skein refuses the write before it applies anything.
    assert.equal(
      (await asked(true, { a: { who: SKEIN, answers: [skeinSays('quota-exceeded')] } })).result,
      'quota-exceeded',
    )
    assert.equal((await asked(false, { a: { who: ETCD, answers: [full] } })).result, 'quota-exceeded')
  })

  test('an answer that is too large to be sent does not undo the write', async () => {
    const text = 'grpc: trying to send message larger than max (3000000000 vs. 2147483647)'
    const answer: CallResult = {
      ...lost,
      outcome: 'answered',
      status: { code: GRPC_STATUS.resourceExhausted, message: text },
    }
    assert.equal((await asked(true, { a: { who: ETCD, answers: [answer] } })).result, 'outcome-unknown')
    assert.equal((await asked(false, { a: { who: ETCD, answers: [answer] } })).result, 'request-too-large')
  })

  test('a write lost at Skein is retried with the same session and sequence number', async () => {
    for (const answer of [lost, skeinSays('timed-out'), skeinSays('outcome-unknown')]) {
      const { result, seen } = await asked(true, {
        a: { who: SKEIN, answers: [answer] },
        b: { who: SKEIN, answers: [ok] },
      })
      assert.deepEqual([result, servers(seen)], ['yes', 'ab'])
      assert.match(seen[0]?.session ?? '', /^after-5-/)
      assert.deepEqual({ ...seen[1], server: 'a' }, seen[0])
    }
  })

  test('a lost write is retried only within the same cluster', async () => {
    const { result, seen } = await asked(true, {
      a: { who: SKEIN, answers: [lost] },
      b: { who: ETCD, answers: [ok] },
      c: { who: OTHER, answers: [ok] },
      d: { who: SKEIN, answers: [ok] },
    })
    assert.deepEqual([result, servers(seen)], ['yes', 'ad'])
  })

  test('a rejection after a lost attempt leaves the outcome unknown', async () => {
    const { result, message } = await asked(true, {
      a: { who: SKEIN, answers: [lost] },
      b: { who: SKEIN, answers: [skeinSays('invalid-request')] },
    })
    assert.equal(result, 'outcome-unknown')
    assert.match(message, /gone; the retry failed: .*invalid-request/)
  })

  test('a lost write is retried until the deadline, even with all servers down', async () => {
    const { result, tookMs } = await asked(true, { a: { who: SKEIN, answers: [lost, down] } }, 3_000)
    assert.equal(result, 'outcome-unknown')
    assert.ok(tookMs >= 3_000)
    const later = await asked(true, { a: { who: SKEIN, answers: [lost, down, down, down, ok] } }, 3_000)
    assert.equal(later.result, 'yes')
  })

  test('tries another server after a second without a response, if that is safe', async () => {
    const b = { who: SKEIN, answers: [ok] }
    for (const writes of [true, false]) {
      const { result, seen, tookMs } = await asked(writes, { a: { who: SKEIN, answers: [ok], tookMs: 4_000 }, b })
      assert.deepEqual([result, servers(seen)], ['yes', 'ab'])
      assert.ok(tookMs < 1_100, `${tookMs} ms`)
      // The servers deduplicate the write that is in flight at both.
      assert.deepEqual({ ...seen[1], server: 'a' }, seen[0])
    }
    // etcd would apply a write twice, but reads can be duplicated.
    const etcd = { a: { who: ETCD, answers: [ok], tookMs: 4_000 }, b: { who: ETCD, answers: [ok] } }
    assert.deepEqual(servers((await asked(true, etcd)).seen), 'a')
    assert.deepEqual(servers((await asked(false, etcd)).seen), 'ab')
  })

  test('a rejected write waits for the outcome of an attempt still in flight', async () => {
    const refusal = skeinSays('invalid-request')
    const b = { who: SKEIN, answers: [refusal] }
    const done = await asked(true, { a: { who: SKEIN, answers: [ok], tookMs: 1_300 }, b })
    assert.deepEqual([done.result, servers(done.seen)], ['yes', 'ab'])
    // Both reject it, so it certainly had no effect.
    const refused = await asked(true, { a: { who: SKEIN, answers: [refusal], tookMs: 1_300 }, b })
    assert.equal(refused.result, 'invalid-request')
    const open = await asked(true, { a: { who: SKEIN, answers: [ok], tookMs: 4_000 }, b })
    assert.equal(open.result, 'outcome-unknown')
    assert.match(open.message, /a has not answered yet; the retry failed: .*invalid-request/)
    assert.ok(open.tookMs < 2_000, `${open.tookMs} ms`)
  })

  test('a stale session is replaced if no attempt was lost', async () => {
    const { result, seen } = await asked(true, { a: { who: SKEIN, answers: [skeinSays('session-stale'), ok] } })
    assert.deepEqual([result, servers(seen)], ['yes', 'aa'])
    assert.notEqual(seen[0]?.session, seen[1]?.session)
    const lostFirst = await asked(true, { a: { who: SKEIN, answers: [lost, skeinSays('session-stale'), ok] } })
    assert.deepEqual([lostFirst.result, servers(lostFirst.seen)], ['outcome-unknown', 'aa'])
    const always = await asked(true, { a: { who: SKEIN, answers: [skeinSays('session-stale')] } })
    assert.deepEqual([always.result, servers(always.seen)], ['session-stale', 'aaaa'])
  })

  test('a session is not replaced, nor a write called rejected, while a later attempt is in flight', async () => {
    const late = (code: string) => ({ who: SKEIN, answers: [skeinSays(code), ok], tookMs: 1_100 })
    const applied = await asked(true, { a: late('session-stale'), b: { who: SKEIN, answers: [ok], tookMs: 300 } })
    assert.deepEqual([applied.result, servers(applied.seen)], ['yes', 'ab'])
    const stale = { who: SKEIN, answers: [skeinSays('session-stale'), ok], tookMs: 300 }
    const renewed = await asked(true, { a: late('session-stale'), b: stale }, 10_000)
    assert.deepEqual([renewed.result, new Set(renewed.seen.map(({ session }) => session)).size], ['yes', 2])
    const both = await asked(true, { a: late('invalid-request'), b: late('invalid-request') })
    assert.equal(both.result, 'invalid-request')
    const open = await asked(true, { a: late('invalid-request'), b: { who: SKEIN, answers: [ok], tookMs: 4_000 } })
    assert.equal(open.result, 'outcome-unknown')
  })

  test('a definitive error is not retried', async () => {
    for (const code of ['invalid-request', 'compacted', 'request-too-large', 'space-unknown', 'disk-full']) {
      const { result, seen } = await asked(true, { a: { who: SKEIN, answers: [skeinSays(code), ok] } })
      assert.deepEqual([result, servers(seen)], [code, 'a'])
    }
  })
})

test('calls abandoned in a retry storm leave no debt in the retry budget', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  let refusals = Number.POSITIVE_INFINITY
  const server: ServerConnection = {
    address: 'a',
    call(call, done) {
      call.metadata(ETCD)
      const isLate = world.clock.monotonicMs() >= call.deadlineMs
      const answer = refusals-- > 0 ? etcdSays(GRPC_STATUS.resourceExhausted, 'too many requests') : ok
      world.clock.setTimer(1, () => done(isLate ? down : answer))
      return () => true
    },
    stream: () => () => {},
    ensureHandshake() {},
    resetHandshake() {},
    close() {},
  }
  await simulation.runAsync(async () => {
    const invoker = createInvoker(world, {
      connections: [server],
      resendWrites: true,
      balancer: inOrder(1),
      signals: createSignals(),
      credentials: createCredentials(new Map(), undefined, unasked),
      retries: createBudget(world, { capacity: 100, perSecond: 20, perSuccess: 0.2 }),
      hedging: createHedging(false, createBudget(world, { capacity: 0, perSecond: 0, perSuccess: 0 })),
    })
    const read = async (): Promise<string> => {
      const deadlineMs = world.clock.monotonicMs() + 1_000
      return text(
        await invoker.invoke({ path: '/etcdserverpb.KV/Txn', message: new Uint8Array(0), writes: false, deadlineMs }),
      )
    }
    const storm = await Promise.allSettled(Array.from({ length: 2_000 }, read))
    assert.ok(storm.every(({ status }) => status === 'rejected'))
    await simulation.sleep(3_000)
    refusals = 1
    assert.equal(await read(), 'yes')
  })
})

test('after a stall that delayed all calls, a lost one is retried at once', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  const stallMs = 2_000
  let calls = 0
  const server = (address: string): ServerConnection => ({
    address,
    call(call, done) {
      call.metadata(SKEIN)
      const answer = calls++ === 600 ? lost : ok
      const timer = world.clock.setTimer(Math.max(1, stallMs - world.clock.monotonicMs()), () => done(answer))
      return () => {
        timer.cancel()
        return true
      }
    },
    stream: () => () => {},
    ensureHandshake() {},
    resetHandshake() {},
    close() {},
  })
  await simulation.runAsync(async () => {
    const invoker = createInvoker(world, {
      connections: [server('a'), server('b')],
      resendWrites: true,
      balancer: inOrder(2),
      signals: createSignals(),
      credentials: createCredentials(new Map(), undefined, unasked),
      retries: createBudget(world, { capacity: 100, perSecond: 20, perSuccess: 0.2 }),
      hedging: createHedging(false, createBudget(world, { capacity: 0, perSecond: 0, perSuccess: 0 })),
    })
    const ask = async (): Promise<unknown> =>
      invoker.invoke({ path: '/etcdserverpb.KV/Txn', message: new Uint8Array(0), writes: true, deadlineMs: 60_000 })
    await Promise.all(Array.from({ length: 700 }, ask))
    assert.ok(world.clock.monotonicMs() < 2 * stallMs, `${world.clock.monotonicMs()} ms`)
  })
})

test('waiting for a token respects the call’s deadline and signal', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  await simulation.runAsync(async () => {
    const never = (): Promise<never> => new Promise(() => {})
    const invoker = createInvoker(world, {
      connections: [],
      resendWrites: true,
      balancer: inOrder(0),
      signals: createSignals(),
      credentials: createCredentials(new Map(), { username: 'ann', password: 'pa55' }, never),
      retries: createBudget(world, { capacity: 100, perSecond: 20, perSuccess: 0.2 }),
      hedging: createHedging(false, createBudget(world, { capacity: 0, perSecond: 0, perSuccess: 0 })),
    })
    const ask = (timeoutMs: number, signal?: AbortSignal): Promise<unknown> => {
      const deadlineMs = world.clock.monotonicMs() + timeoutMs
      return invoker.invoke({
        path: '/etcdserverpb.KV/Txn',
        message: new Uint8Array(0),
        writes: true,
        deadlineMs,
        signal,
      })
    }
    const given = new AbortController()
    world.clock.setTimer(100, () => given.abort())
    const codes: string[] = []
    const note = (error: unknown): void => void codes.push(error instanceof SkeinError ? error.code : 'other')
    void ask(1_000).catch(note)
    void ask(10_000, given.signal).catch(note)
    await simulation.sleep(1_100)
    assert.deepEqual(codes, ['cancelled', 'unreachable'])
  })
})
