/** The requests of an index, against a server on which it is in any phase, and which loses responses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { failure, SkeinError, utf8 } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { INDEX_COMMAND, INDEX_PATHS, INDEX_RECORD, type IndexRecord } from '../../../protocol/wire/index.ts'
import { createSignals, type CallOptions } from '../../rpc/index.ts'
import { IndexRequests, NO_READ, statusOf } from './index-requests.ts'

type Phase = IndexRecord['phase']['type'] | 'missing'
type Code = Parameters<typeof failure>[0]

const PHASES = ['missing', 'building', 'ready', 'failed', 'dropped'] as const
const DEFINITION = { prefix: utf8('r/'), fields: ['a'] }
const cases = { word: 'index-requests', count: 200 }

/** A build takes a few queries. `errors` are those of the next queries, and `lostChanges` time out. */
function serverWith(dice: Dice, phase: Phase) {
  const server = {
    phase,
    changes: [] as string[],
    errors: [] as Code[],
    lostChanges: 0,
    isFlushed: false,
    buildQueries: dice.between(1, 4),
  }
  const change = (message: Uint8Array): void => {
    const command = INDEX_COMMAND.decode(message)
    assert.ok(command.ok)
    const isLost = server.lostChanges-- > 0
    const applies = command.value.type === 'build' ? server.phase !== 'ready' : server.phase === 'missing'
    server.changes.push(command.value.type)
    if (applies && (!isLost || dice.chance(0.5))) server.phase = 'building'
    if (isLost) throw new SkeinError(failure('outcome-unknown', 'the response was lost'))
  }
  const call = async ({ path, message }: { readonly path: string; readonly message: Uint8Array }) => {
    if (path === INDEX_PATHS.change) return change(message)
    const code = server.errors.shift()
    if (code !== undefined) throw new SkeinError(failure(code, 'the query has failed'))
    const { phase: type } = server
    if (type === 'building' && --server.buildQueries === 0) server.phase = 'ready'
    const details = { nextKey: '', scannedKeys: 0, key: '', reason: 'too large' }
    const record = { id: 1, definition: DEFINITION, hasGarbage: false, entryCount: 0, sizeBytes: 0 }
    const indexes = type === 'missing' ? [] : [INDEX_RECORD.encode({ ...record, phase: { type, ...details } })]
    return { isReady: type === 'ready', indexes }
  }
  // Time passes as soon as the client waits.
  const manual = manualClock()
  const setTimer: typeof manual.setTimer = (delayMs, callback) => {
    if (delayMs <= 250) queueMicrotask(() => manual.advance(delayMs))
    return manual.setTimer(delayMs, callback)
  }
  const host = {
    world: { clock: { ...manual, setTimer }, random: dice },
    signals: createSignals(),
    closed: new AbortController().signal,
    deadlineOf: (options?: CallOptions) => manual.monotonicMs() + (options?.timeoutMs ?? 5_000),
  }
  const deferredWrites = { batches: new Set([{}]), before: async () => void (server.isFlushed = true) }
  return { server, requests: new IndexRequests(call as never, host as never, deferredWrites as never) }
}

const outcomeOf = async (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    async () => codeOf(call),
  )

test('a query creates a missing index and waits for its build, but revives none that has failed or was dropped', async () => {
  await checkCases(cases, async (dice) => {
    const phase = dice.pick(...PHASES)
    const { server, requests } = serverWith(dice, phase)
    const [revision, isCompacted, isEndless] = [dice.pick(0, 7), dice.chance(0.3), dice.chance(0.2)]
    Object.assign(server, { errors: isCompacted ? ['compacted'] : [], lostChanges: dice.between(0, 2) })
    if (isEndless) server.buildQueries = Infinity
    const outcome = await outcomeOf(requests.query(DEFINITION, { ...NO_READ, revision }, undefined))
    assert.ok(server.isFlushed, 'it reads the writes that its client has deferred')
    if (isCompacted && revision > 0) return assert.equal(outcome, 'compacted')
    const built = isEndless ? 'timed-out' : 'ok'
    const unavailable = 'index-unavailable'
    assert.equal(
      outcome,
      { missing: built, building: built, ready: 'ok', failed: unavailable, dropped: unavailable }[phase],
    )
    return assert.deepEqual(new Set(server.changes), new Set(phase === 'missing' ? ['create'] : []))
  })
})

test('a build revives any index, writes only if it must, and outlasts timeouts unless it has its own', async () => {
  await checkCases(cases, async (dice) => {
    const phase = dice.pick(...PHASES)
    const { server, requests } = serverWith(dice, phase)
    const [code, options] = [
      dice.pick(undefined, 'timed-out', 'part-moved', 'permission-denied'),
      dice.pick({}, { timeoutMs: 9_000 }),
    ]
    const built = requests.build(DEFINITION, options)
    // The first query has been answered.
    if (code !== undefined) server.errors.push(code)
    const isRetried = code === 'timed-out' && !('timeoutMs' in options)
    assert.equal(await outcomeOf(built), phase === 'ready' || isRetried ? 'ok' : (code ?? 'ok'))
    assert.deepEqual(server.changes, phase === 'ready' || phase === 'building' ? [] : ['build'])
  })
})

test('only an index that is ready answers at once, and one that is being built is maintained too', async () => {
  await checkCases(cases, async (dice) => {
    const phase = dice.pick(...PHASES)
    const { server, requests } = serverWith(dice, phase)
    server.buildQueries = Infinity
    assert.equal((await requests.queryIfReady(DEFINITION, NO_READ)) !== undefined, phase === 'ready')
    server.errors = dice.subset(['permission-denied'])
    assert.equal(
      (await requests.maintained(DEFINITION.prefix, {})).length,
      Number(phase === 'ready' || phase === 'building'),
    )
    assert.deepEqual(server.changes, [])
  })
})

test('a status has the progress of a build, the reason of a failure, and counts only once they are complete', async () => {
  await checkCases(cases, (dice) => {
    const type = dice.pick('building', 'ready', 'failed', 'dropped')
    const counts = { oddCount: 2, unreadableCount: 3, stampedAfter: 0, uncountedFrom: dice.pick(undefined, 'r/5') }
    const totals = dice.pick(counts, undefined)
    const phase = { type, nextKey: '', scannedKeys: 7, key: '', reason: 'too large' }
    const status = statusOf({
      id: 1,
      definition: DEFINITION,
      phase,
      hasGarbage: false,
      entryCount: 4,
      sizeBytes: 5,
      totals,
    })
    const isCounted = totals !== undefined && totals.uncountedFrom === undefined
    const ready = isCounted && { oddRecords: 2, unreadableRecords: 3 }
    const details = { building: { scannedKeys: 7 }, ready, failed: { failure: 'too large' }, dropped: {} }[type]
    assert.deepEqual(status, { prefix: 'r/', fields: ['a'], state: type, entries: 4, sizeBytes: 5, ...details })
  })
})
