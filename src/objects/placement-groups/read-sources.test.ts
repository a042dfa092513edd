/** Tests reads from corrupt or unreachable replicas, and when a blob counts as lost. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { concatBytes, err, failure, memberId, ok, type FailureCode } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import type { ChunkStore, BlobReader } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import { isDataLoss } from '../../storage/blobs/index.ts'
import { readReplicas, type Source } from './blob-reader.ts'
import type { GroupReplica } from './records.ts'
import { repairSources, remoteReplicas } from './read-sources.ts'

const BLOB = { group: 1, id: 'a'.repeat(32) }
const CONTENT = Uint8Array.from({ length: 12 }, (_, at) => at + 1)

/** A replica that fails with `code` at the offsets in `lacks`. */
type Copy = { readonly lacks: ReadonlySet<number>; readonly code: FailureCode; readonly pieceBytes: number }

function reading({ lacks, code, pieceBytes }: Copy, from: number, to: number): BlobReader {
  let at = from
  let isFinished = false
  return {
    next(done) {
      assert.ok(!isFinished, 'nothing is read after a failure')
      if (at < to && lacks.has(at)) {
        isFinished = true
        return done(err(failure(code, 'it lacks this byte')))
      }
      const first = at
      while (at < to && at < first + pieceBytes && !lacks.has(at)) at++
      return done(ok(CONTENT.slice(first, at)))
    },
    close() {},
  }
}

/** Returns the bytes, or the error code. */
function readAll(sources: readonly Source[], from: number, to: number): Uint8Array | FailureCode {
  const blobs: Uint8Array[] = []
  let failed: FailureCode | undefined
  const whole = readReplicas(BLOB, from, to, sources)
  const next = (): void =>
    whole.next((read) => {
      if (!read.ok) failed = read.error.code
      else if (read.value.length > 0) {
        blobs.push(read.value)
        next()
      }
    })
  next()
  return failed ?? concatBytes(blobs)
}

test('a blob is readable if each byte is intact on some replica, and lost only if all replicas lack one', () => {
  const copy = fc.record({
    lacks: fc.uniqueArray(fc.nat(CONTENT.length - 1), { maxLength: 9 }).map((list) => new Set(list)),
    code: fc.constantFrom<FailureCode>('not-found', 'data-corrupt', 'disk-failed', 'connection-lost'),
    pieceBytes: fc.integer({ min: 1, max: 5 }),
  })
  const ends = fc.tuple(fc.nat(CONTENT.length), fc.nat(CONTENT.length))
  fc.assert(
    fc.property(fc.array(copy, { minLength: 1, maxLength: 4 }), ends, (copies, [one, other]) => {
      const [from, to] = [Math.min(one, other), Math.max(one, other)]
      const told = new Set<Copy>()
      const sources = copies.map((each) => ({
        read: (_blob: unknown, first: number, end: number) => reading(each, first, end),
        onFailure: () => void told.add(each),
      }))
      const read = readAll(sources, from, to)
      const missing = Array.from(CONTENT.keys()).find(
        (at) => at >= from && at < to && copies.every(({ lacks }) => lacks.has(at)),
      )
      if (missing === undefined) return assert.deepEqual(read, CONTENT.slice(from, to))
      const isLost = copies.every(({ code }) => isDataLoss(failure(code, '')))
      assert.equal(typeof read === 'string' && isDataLoss(failure(read, '')), isLost)
      assert.equal(told.size, copies.length, 'each copy that was asked in vain is heard of')
    }),
    { seed: SEED },
  )
})

const SELF = 1n
type Stage = {
  readonly copies: Readonly<Record<string, GroupReplica['state']>>
  /** How long each server has been unreachable. Servers not listed are unknown. */
  readonly awayMs: Readonly<Record<string, number>>
  /** Servers that appear reachable but do not respond. */
  readonly silent?: readonly string[]
}

/** Asks all repair sources for a blob that no server has. */
function checked({ copies, awayMs, silent = [] }: Stage): {
  readonly code: unknown
  readonly asked: readonly string[]
} {
  const asked: string[] = []
  const response = (server: string): BlobReader => ({
    next(done) {
      asked.push(server)
      done(err(failure(silent.includes(server) ? 'connection-lost' : 'not-found', server)))
    },
    close() {},
  })
  const group = Object.entries(copies).map(([server, state]) => ({ server: memberId(BigInt(server)), state }))
  const context = {
    world: { endOfTurn: (run: () => void) => run() },
    self: memberId(SELF),
    map: { get: () => ({ copies: group }) },
    peers: { read: (address: string) => response(address) },
    places: () =>
      Object.entries(awayMs).map(
        ([server, away]) => ({ server: memberId(BigInt(server)), address: server, awayMs: away }) as AddressedServer,
      ),
  } as unknown as Parameters<typeof repairSources>[0]
  const own = { read: () => response('1') } as unknown as ChunkStore
  const code = readAll(repairSources(context, own, BLOB, 0), 0, 3)
  asked.sort()
  const others = remoteReplicas(context, BLOB).length
  assert.equal(others, Object.keys(awayMs).filter((server) => server !== '1' && server in copies).length)
  return { code, asked }
}

test('a blob is not declared lost while a replica is unreachable, and all other servers are asked', () => {
  const [here, all] = [{ 1: 0, 2: 0, 3: 0, 4: 0 }, ['1', '2', '3', '4']]
  const copies = { 1: 'stays', 2: 'stays', 3: 'stays' } as const
  const leaving = { ...copies, 3: 'leaving' } as const
  assert.deepEqual(checked({ copies, awayMs: here }), { code: 'not-found', asked: all })
  const cases: readonly (readonly [Stage, string])[] = [
    [{ copies, awayMs: { ...here, 3: 1 } }, 'connection-lost'],
    [{ copies, awayMs: { 1: 0, 2: 0 } }, 'connection-lost'],
    [{ copies, awayMs: { ...here, 3: 1e9 } }, 'connection-lost'],
    [{ copies, awayMs: here, silent: ['2'] }, 'connection-lost'],
    // A non-replica is asked on a best-effort basis, and its silence is ignored.
    [{ copies, awayMs: here, silent: ['4'] }, 'not-found'],
    [{ copies, awayMs: { ...here, 4: 1 } }, 'not-found'],
    // A leaving replica is awaited for as long as a restart takes.
    [{ copies: leaving, awayMs: { ...here, 3: 30_000 } }, 'connection-lost'],
    [{ copies: leaving, awayMs: { ...here, 3: 61_000 } }, 'not-found'],
    [{ copies: leaving, awayMs: { 1: 0, 2: 0 } }, 'not-found'],
  ]
  for (const [stage, code] of cases) assert.equal(checked(stage).code, code, JSON.stringify(stage))
})
