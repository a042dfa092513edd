/** Fakes of the object metadata space, for placement group tests. */
import assert from 'node:assert/strict'
import { latin1, memberId, ok } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { type MetadataSpace, prefixRange } from '../metadata/index.ts'
import { FakeEnvironment } from '../s3/fake-environment.testkit.ts'
import type { GroupReplica } from './records.ts'

export const replicaOn = (server: number, state: GroupReplica['state'] = 'stays'): GroupReplica => ({
  id: memberId(BigInt(server + 100)),
  server: memberId(BigInt(server)),
  state,
  reason: 'created',
  isChecked: false,
})

/** An in-memory metadata space and clock, which assert deadlines and transaction limits. */
export function memoryMetadata(): { readonly around: FakeEnvironment; readonly metadata: MetadataSpace } {
  const around = new FakeEnvironment()
  const metadata: Partial<MetadataSpace> = {
    ...(around.store as Pick<MetadataSpace, 'read' | 'commit'>),
    exists: () => true,
    range: (prefix, untilMs, done) =>
      around.store.read([prefixRange(prefix)], untilMs, (read) =>
        done(read.ok ? (read.value[0] ?? assert.fail()) : undefined),
      ),
  }
  return { around, metadata: metadata as MetadataSpace }
}

export const storedAs = (key: Uint8Array, value: Uint8Array): KeyValue => {
  const revisions = { createRevision: 7, modRevision: 7, version: 1, lease: 0n }
  return { key, value, ...revisions }
}

export const readingOf =
  (kvs: readonly KeyValue[]): MetadataSpace['read'] =>
  (ranges, _untilMs, done) =>
    done(
      ok(
        ranges.map(({ key, rangeEnd }) => {
          const [from, end] = [latin1(key), latin1(rangeEnd)]
          const found = kvs.filter((one) => {
            const name = latin1(one.key)
            return end === '' ? name === from : name >= from && name < end
          })
          return { kvs: found, more: false, count: found.length }
        }),
      ),
    )
