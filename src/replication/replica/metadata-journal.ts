/**
 * The part of the home group's state that data servers follow: configuration, members, catalogue, users, and the
 * progress of a migration or restore. The journal remembers which of these records recent entries wrote, so that a data server gets a delta instead of a snapshot.
 */
import type { Failure, SpaceId } from '../../platform/base/index.ts'
import { EMPTY, invariant, latin1 } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../storage/engine/index.ts'
import type { Config } from '../../raft/index.ts'
import type { ClusterRestore, FollowRecord, MetadataRecord } from '../../protocol/wire/index.ts'
import type { Auth } from './auth/auth.ts'
import { openAuth } from './auth/auth.ts'
import { checkClientsAllowed, loadFollow } from './etcd-mirror.ts'
import type { Membership } from './members/members.ts'
import { createMembers } from './members/members.ts'
import type { RecordKind } from './metadata-records.ts'
import { kindOfRecord, readPosition, recordEnd, recordKey } from './metadata-records.ts'
import type { Catalogue } from './spaces/catalogue.ts'
import { openCatalogue } from './spaces/catalogue.ts'
import { loadRestore, restoreRefusal } from './spaces/restoring.ts'
import type { MetadataUpdate } from './types.ts'

/** Keys that the journal remembers. A data server that has missed more gets a snapshot. */
const MAX_KEYS = 10_000

/** The record types of each part of the metadata, in key order. */
const PARTS = {
  members: ['position', 'member', 'memberRemoved'],
  progress: ['follow', 'restore'],
  catalogue: ['space', 'lastSpace', 'drained', 'spaceRoot', 'spaceRight', 'userNumber', 'lastUser', 'spaceReserved'],
  auth: ['auth', 'authUser', 'authRole'],
} as const satisfies Record<string, readonly RecordKind[]>
const KINDS: ReadonlySet<RecordKind | undefined> = new Set(Object.values(PARTS).flat())

export interface MetadataJournal {
  /** Wraps a batch's writer, to note the metadata keys that it writes. */
  observe(writer: EngineWriter): EngineWriter
  /** Assigns the noted keys to the applied index. Returns whether there were any. */
  commit(index: number): boolean
  /** Whether keys were noted and not committed: the metadata is then between two indexes. */
  isDirty(): boolean
  /** Whether the update from `since` has any records. */
  hasSince(since: number): boolean
  /**
   * The update from `since` to the applied index. It has the current value of every key written in between, so it is
   * equally valid for metadata at any later index up to the applied one.
   */
  since(since: number, appliedIndex: number): MetadataUpdate
}

/** Starts a journal at the applied index `firstIndex`. */
export function createMetadataJournal(engine: EngineReader, space: SpaceId, firstIndex: number): MetadataJournal {
  /** The last index at which each key was written, oldest first. */
  const written = new Map<string, { readonly key: Uint8Array; readonly index: number }>()
  let noted: Uint8Array[] = []
  /** All keys written after this index are in `written`. */
  let floor = firstIndex
  let lastIndex = firstIndex
  const note = (key: Uint8Array): void => {
    if (KINDS.has(kindOfRecord(key))) noted.push(key)
  }
  return {
    observe: (writer) => ({
      put(key, value) {
        note(key)
        writer.put(key, value)
      },
      remove(key) {
        note(key)
        writer.remove(key)
      },
      discard: (key) => writer.discard(key),
      note: (key, value) => writer.note(key, value),
    }),
    commit(index) {
      if (noted.length === 0) return false
      for (const key of noted) {
        const name = latin1(key)
        written.delete(name)
        written.set(name, { key, index })
      }
      noted = []
      lastIndex = index
      for (const [name, oldest] of written) {
        if (written.size <= MAX_KEYS) break
        written.delete(name)
        floor = oldest.index
      }
      return true
    },
    isDirty: () => noted.length > 0,
    hasSince: (since) => since < lastIndex,
    since(since, index) {
      if (since < floor) return { index, isSnapshot: true, records: metadataIn(engine, space) }
      const changed = since >= lastIndex ? [] : Array.from(written.values()).filter((one) => one.index > since)
      return { index, isSnapshot: false, records: changed.map(({ key }) => ({ key, value: engine.get(key) })) }
    },
  }
}

/** All metadata records, in key order. */
export function metadataIn(reader: EngineReader, space: SpaceId): readonly MetadataRecord[] {
  const records: MetadataRecord[] = []
  for (const kind of Object.values(PARTS).flat()) {
    const cursor = reader.scan(recordKey(space, kind, EMPTY), recordEnd(space, kind))
    while (cursor.next()) records.push({ key: cursor.key, value: cursor.value })
    cursor.close()
  }
  return records
}

/** Decoded metadata. Read-only: a change creates a new view. */
export type MetadataView = {
  readonly config: Config
  readonly membership: Membership
  readonly catalogue: Omit<Catalogue, 'apply' | 'forgetUser'>
  readonly auth: Auth
  readonly progress: {
    refusalOfClients(): Failure | undefined
    following(): FollowRecord | undefined
    clusterRestore(): ClusterRestore | undefined
  }
}

/** Decodes the metadata in `reader`. Parts without a `changed` key are taken over from the earlier view. */
export function openMetadataView(
  reader: EngineReader,
  space: SpaceId,
  earlier?: { readonly view: MetadataView; readonly changed: readonly Uint8Array[] },
): MetadataView {
  const kinds = new Set(earlier?.changed.map(kindOfRecord))
  const kept = (part: keyof typeof PARTS): MetadataView | undefined =>
    PARTS[part].some((kind) => kinds.has(kind)) ? undefined : earlier?.view
  const { config, membership } = kept('members') ?? membersIn(reader, space)
  return {
    config,
    membership,
    catalogue: kept('catalogue')?.catalogue ?? openCatalogue(reader, space),
    auth: kept('auth')?.auth ?? openAuth(reader, space),
    progress: kept('progress')?.progress ?? progressIn(reader, space),
  }
}

function progressIn(reader: EngineReader, space: SpaceId): MetadataView['progress'] {
  const [follow, restore] = [loadFollow(reader, space), loadRestore(reader, { space })]
  return {
    refusalOfClients: () => checkClientsAllowed(follow) ?? restoreRefusal(restore),
    following: () => follow,
    clusterRestore: () => restore?.cluster,
  }
}

function membersIn(reader: EngineReader, space: SpaceId): Pick<MetadataView, 'config' | 'membership'> {
  const position = readPosition(reader, space)
  invariant(position !== undefined, 'metadata-has-position')
  const members = createMembers(space)
  members.load(reader, position.config)
  return { config: position.config, membership: members.membership }
}
