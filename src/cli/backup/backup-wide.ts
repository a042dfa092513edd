/**
 * Backups of wide spaces. They have the same file format as those of strong spaces. One file has all parts, read in the
 * order of keys: with a file for each part, keys that move from one part to another meanwhile could be in none. The first
 * record says where parts began, so that a restored space begins with as many.
 *
 * Each record's key begins with a byte that says what it is: the parts, a key of the space, the users, or the settings.
 */
import type { Result } from '../../platform/base/index.ts'
import { compareBytes, concatBytes, EMPTY, equalBytes, LEVELS, SkeinError } from '../../platform/base/index.ts'
import type { Client, SpaceInfo, WideSpace } from '../../client/index.ts'
import { codecs } from '../../client/index.ts'
import type { BackupPair, SpaceSettings } from '../../protocol/wire/index.ts'
import {
  createBackupEncoder,
  decodeCreateShardedRequest,
  decodeSpaceSettings,
  encodeCreateShardedRequest,
  encodeSpaceSettings,
  encodeSpaceUsersResponse,
  partitionKeyOf,
  MAX_INITIAL_SHARDS,
} from '../../protocol/wire/index.ts'
import { nodeChecksums } from '../../platform/world/node/index.ts'
import { letIn, settingsOfInfo, usersOf } from './backup-values.ts'
import { putMissing } from './missing-keys.ts'

/** These numbers in the header mark a backup of a wide space. No Raft group has both. */
const SPACE = 0xffff
const GROUP = 1

const RECORD = { parts: 0, key: 1, users: 2, settings: 3 } as const

/** Blocks have at least this size, so that their headers take little room. */
const BLOCK_BYTES = 262_144
/** Keys of one folder are written together. etcd's usual limit for a transaction is 128 operations. */
const MOST_PUTS = 100
const MOST_BYTES = 1_000_000
/** Transactions that are under way at once. */
const MOST_OPEN = 32

export const isOfWide = ({ space, group }: { readonly space: number; readonly group: number }): boolean =>
  space === SPACE && group === GROUP

export function settingsInWide({ key, value }: BackupPair): Result<readonly SpaceSettings[]> | undefined {
  return key[0] === RECORD.settings ? decodeSpaceSettings(value) : undefined
}

export async function* saveWide(client: Client, name: string, parts: readonly SpaceInfo[]): AsyncGenerator<Uint8Array> {
  const encoder = createBackupEncoder(nodeChecksums)
  const record = (kind: number, key: Uint8Array, value: Uint8Array): BackupPair => ({
    key: concatBytes([Uint8Array.of(kind), key]),
    value,
  })
  const position = { index: 0, term: 0, revision: 0, compactedRevision: -1, level: LEVELS.wide }
  yield encoder.header({ clusterId: parts[0]?.clusterId ?? 0n, memberId: 0n, group: GROUP, space: SPACE, ...position })
  const cuts = parts.flatMap(({ part }) => part?.from ?? [])
  const made = encodeCreateShardedRequest({ name, copies: parts[0]?.wanted ?? 0, cuts })
  yield encoder.block([record(RECORD.parts, EMPTY, made)])
  let block: BackupPair[] = []
  let sizeBytes = 0
  for await (const { keyBytes, bytes } of bytesOf(client, name).scan()) {
    block.push(record(RECORD.key, keyBytes, bytes))
    sizeBytes += keyBytes.length + bytes.length
    if (sizeBytes < BLOCK_BYTES) continue
    yield encoder.block(block)
    block = []
    sizeBytes = 0
  }
  if (block.length > 0) yield encoder.block(block)
  const users = await usersOf(client, name)
  if (users.length > 0) yield encoder.block([record(RECORD.users, EMPTY, encodeSpaceUsersResponse({ users }))])
  yield encoder.block([record(RECORD.settings, EMPTY, encodeSpaceSettings(parts.map(settingsOfInfo)))])
  yield encoder.end()
}

const bytesOf = (client: Client, name: string): WideSpace<Uint8Array> =>
  client.space(name, { kind: 'wide' }).with({ codec: codecs.bytes })

/** What was restored: the number of keys, and the users in the backup that do not exist in this cluster. */
export type WideRestored = { readonly keys: number; readonly strangers: readonly string[] }

export interface WideRestore {
  /** Takes the records of the file in their order. */
  take(pairs: readonly BackupPair[]): Promise<void>
  readonly restored: WideRestored
}

/** Makes the space with the first record, unless it exists. `copies` replaces the number in the backup. `onMade` may refuse a space that exists. */
export function restoreWide(
  client: Client,
  name: string,
  copies: number | undefined,
  onMade: () => Promise<void>,
): WideRestore {
  const space = bytesOf(client, name)
  const strangers: string[] = []
  let keys = 0

  const make = async (record: Uint8Array): Promise<void> => {
    const made = decodeCreateShardedRequest(record)
    if (!made.ok) throw new SkeinError(made.error)
    const options = { copies: copies ?? made.value.copies, cuts: firstCuts(made.value.cuts) }
    await client.spaces.createWide(name, options).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || error.code !== 'space-exists') throw error
    })
    await onMade()
  }

  const write = async (pairs: readonly BackupPair[]): Promise<void> => {
    const folders = together(pairs)
    const next = async (): Promise<void> => {
      for (let one = folders.shift(); one !== undefined; one = folders.shift()) {
        await putMissing(space, one, async (operations) =>
          space
            .txn()
            .do(...operations)
            .commit(),
        )
        keys += one.length
      }
    }
    await Promise.all(Array.from({ length: MOST_OPEN }, next))
  }

  return {
    async take(pairs) {
      const found: BackupPair[] = []
      for (const { key, value } of pairs) {
        if (key[0] === RECORD.parts) await make(value)
        else if (key[0] === RECORD.key) found.push({ key: key.subarray(1), value })
        else if (key[0] === RECORD.users) strangers.push(...(await letIn(client, name, value)))
      }
      await write(found)
    },
    get restored() {
      return { keys, strangers }
    },
  }
}

/**
 * Returns the cuts with which the restored space begins. Parts that were cut from others come last in the list of spaces, and there
 * may have been more of them than a new space can begin with. Then some neighbours become one part.
 */
export function firstCuts(cuts: readonly Uint8Array[]): readonly Uint8Array[] {
  const most = Math.min(cuts.length, MAX_INITIAL_SHARDS - 1)
  const place = (at: number): number => Math.floor((at * most) / cuts.length)
  return cuts.toSorted(compareBytes).filter((_, at) => place(at + 1) > place(at))
}

/** Divides the pairs into transactions. Neighbouring pairs of one folder share a transaction, up to its limits. */
function together(pairs: readonly BackupPair[]): BackupPair[][] {
  const groups: BackupPair[][] = []
  let sizeBytes = 0
  for (const pair of pairs) {
    const last = groups.at(-1)
    const first = last?.[0]
    const isSame = first !== undefined && equalBytes(partitionKeyOf(first.key), partitionKeyOf(pair.key))
    sizeBytes += pair.key.length + pair.value.length
    if (last !== undefined && isSame && last.length < MOST_PUTS && sizeBytes < MOST_BYTES) last.push(pair)
    else {
      groups.push([pair])
      sizeBytes = pair.key.length + pair.value.length
    }
  }
  return groups
}

/** Returns the wide spaces in the list, each with its parts. */
export function wideSpacesIn(spaces: readonly SpaceInfo[]): ReadonlyMap<string, readonly SpaceInfo[]> {
  const found = new Map<string, readonly SpaceInfo[]>()
  for (const one of spaces) if (one.part !== undefined) found.set(one.part.of, [...(found.get(one.part.of) ?? []), one])
  return found
}
