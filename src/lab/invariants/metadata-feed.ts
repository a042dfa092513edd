/**
 * Invariants of the metadata feed: a data server's metadata equals the home group's at its index, is on disk before it is
 * used, and never goes back, not even after a restart.
 */
import { compareBytes, crc32, latin1, spaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { metadataIn, type ReplicaObserver } from '../../replication/replica/index.ts'
import { decodeStoredMetadata, type MetadataRecord } from '../../protocol/wire/index.ts'
import type { Simulation } from '../sim/simulation.ts'

const HOME = spaceId(1)
const FILES = ['data/metadata', 'data/metadata-delta'] as const
const CHECKSUM_BYTES = 4
/** The first record is the position. Its first byte tells whether that replica came from a snapshot. */
const OWN_BYTES = 1

export interface MetadataFeedInvariants {
  /** Observes the home group's replicas, whose state is the truth. */
  readonly observer: ReplicaObserver
  /** Returns the witness of a server's metadata. */
  witness(name: string): (index: number, records: EngineReader) => void
  /** Forgets a server that has lost its disk. */
  forget(name: string): void
  /** The number of times that a data server adopted metadata, and that one became a home server. */
  readonly updates: number
  readonly promoted: number
  /** Whether the server's metadata is the home group's newest. */
  isCurrent(name: string): boolean
}

export function createMetadataFeedInvariants(
  report: (problem: string) => void,
  simulation: Pick<Simulation, 'process'>,
): MetadataFeedInvariants {
  const digests = new Map<number, number>()
  let newest = 0
  let updates = 0
  let promoted = 0
  const adopted = new Map<string, { readonly index: number; readonly digest: number }>()

  const digestOnDisk = (name: string): number | undefined => {
    const [snapshot, delta] = FILES.map((path) => {
      const file = simulation.process(name).disk.peekAsWritten(path)
      const stored = file && decodeStoredMetadata(file.subarray(CHECKSUM_BYTES))
      return stored?.ok === true ? stored.value : undefined
    })
    if (snapshot === undefined) return undefined
    const written = [...snapshot.records, ...(delta?.since === snapshot.index ? delta.records : [])]
    const last = new Map(written.map((record) => [latin1(record.key), record]))
    return digestOf(Array.from(last.values()).filter(({ value }) => value !== undefined))
  }

  return {
    observer: {
      started() {},
      ready() {},
      persisted() {},
      applied(index, engine) {
        if (!digests.has(index)) digests.set(index, digestOf(metadataIn(engine, HOME)))
        newest = Math.max(newest, index)
      },
    },
    witness: (name) => (index, records) => {
      const digest = digestOf(metadataIn(records, HOME))
      const before = adopted.get(name)
      if (digest !== digests.get(index)) report(`metadata: ${name} has other metadata at ${index} than the home group`)
      // Only changes are stored, so after a restart the same metadata may have a lower index.
      if (before !== undefined && index < before.index && digest !== before.digest)
        report(`metadata: ${name} goes back from ${before.index} to ${index}`)
      // A home replica that takes over is durable by its log.
      const isFed = !('appliedIndex' in records)
      if (isFed && digest !== before?.digest && digest !== digestOnDisk(name))
        report(`metadata: ${name} uses the metadata at ${index} before it is on disk`)
      if (!isFed) return void promoted++
      updates++
      return void adopted.set(name, { index, digest })
    },
    get updates() {
      return updates
    },
    get promoted() {
      return promoted
    },
    forget: (name) => void adopted.delete(name),
    isCurrent: (name) => adopted.get(name)?.digest === digests.get(newest),
  }
}

function digestOf(records: readonly MetadataRecord[]): number {
  let digest = 0
  for (const [at, { key, value = key }] of records.toSorted((a, b) => compareBytes(a.key, b.key)).entries())
    digest = crc32(value.subarray(at === 0 ? OWN_BYTES : 0), crc32(key, digest))
  return digest
}
