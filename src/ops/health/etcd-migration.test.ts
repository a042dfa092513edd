import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MigrationStatus } from '../../protocol/etcd/index.ts'
import { describeMigration, examineMigration } from './etcd-migration.ts'
import type { ClusterState } from './cluster-state.ts'

const line = (words: string): string => `skein ${words}`
const MINUTE_MS = 60_000

/** Two servers, of which the second lags and lacks the latest phase transition. */
function cluster(following: Partial<MigrationStatus> | undefined): ClusterState {
  const known: MigrationStatus = { phase: 'following', etcd: 0xa1n, seen: 90, lastsMs: 0, silentMs: 900, alarm: 0n }
  const server = (raftAppliedIndex: number, it: MigrationStatus | undefined): object => ({
    status: { raftAppliedIndex, header: { revision: 88 }, ...(it && { following: it }) },
  })
  const newest = following && { ...known, ...following }
  return { probes: [server(7, newest), server(5, known), {}] } as unknown as ClusterState
}

test('status shows the progress of an etcd migration', () => {
  const say = (following?: Partial<MigrationStatus>): string =>
    describeMigration(cluster(following), line).join('\n').replaceAll('\u00a0', ' ')
  assert.equal(
    say({ lastsMs: 5 * MINUTE_MS }),
    'This cluster follows the etcd a1, and has refused clients for 5 min: at revision 88, 2 behind. Its follower last reported 900 ms ago.',
  )
  assert.match(say({ phase: 'equal', seen: 88 }), /is equal to the etcd a1, .* nothing behind/)
  assert.match(say({ seen: 88, silentMs: MINUTE_MS }), /at revision 88, with an unknown lag/)
  assert.match(
    say({ silentMs: 2 * MINUTE_MS }),
    /\nThe follower .* for 2 min. Start it again: skein follow run ADDRESS$/,
  )
  assert.match(
    say({ etcd: 0n }),
    /^This cluster is to follow an etcd.*\nNo follower of the etcd has started yet. Start it: /,
  )
  assert.match(say({ phase: 'cancelled' }), /was cancelled. It rejects clients.$/)
})

test('an etcd left with blocked writes is an error, but a cutover in progress is not', () => {
  const codes = (following: Partial<MigrationStatus>): readonly string[] =>
    examineMigration(cluster(following), line).map(({ code, severity }) => `${severity} ${code}`)
  assert.deepEqual(codes({}), [])
  assert.deepEqual(codes({ alarm: 5n }), [])
  assert.deepEqual(codes({ alarm: 5n, silentMs: MINUTE_MS }), ['error etcd-stopped'])
  assert.deepEqual(codes({ alarm: 5n, phase: 'cancelled' }), ['error etcd-stopped'])
  assert.deepEqual(codes({ phase: 'cancelled', silentMs: MINUTE_MS }), [])
})
