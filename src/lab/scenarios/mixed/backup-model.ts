/** What the operators of backup and restore share: a backup directory, and the contents of spaces and their backups. */
import { codecs, type Client } from '../../../client/index.ts'
import { followTenantDeletions, isShardedKey, isValuesRecord, MARKER_KEY } from '../../../ops/backup/formats/index.ts'
import { withTombstoneForMark } from '../../../ops/backup/formats/index.ts'
import type { BackupContext, Manifest, SaveReport } from '../../../ops/backup/index.ts'
import { verifiedChunks, checkTarget, listSnapshots, readSpace } from '../../../ops/backup/index.ts'
import { crc32, failure, latin1, SkeinError } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import {
  AVAILABLE_WATCH_RESPONSE,
  isTenantTombstone,
  VALUE_TYPE,
  type BackupPair,
} from '../../../protocol/wire/index.ts'
import { liveRecordOf } from '../../../storage/mvcc/index.ts'
import { backUp, BackupDirectory } from '../backup-commands.ts'
import type { CommandProcess } from './command-process.ts'
import type { Command } from './command.ts'
import { type OperatorStage, spaceOf } from './operator.ts'

export type SavedKind = 'strong' | 'available' | 'sharded'

/** The values of a space, by key or by `register:NAME` and so on. Those with a lease or TTL, or of a deleted tenant, may expire at any time. */
export type SpaceContents = Map<string, { readonly value: string; readonly expires: boolean }>

const MAX_SHOWN_BYTES = 40
const shown = (bytes: Uint8Array): string =>
  bytes.length <= MAX_SHOWN_BYTES ? latin1(bytes) : `${bytes.length} bytes with the checksum ${crc32(bytes)}`

const TYPE_NAMES: ReadonlyMap<number, string> = new Map(Object.entries(VALUE_TYPE).map(([name, type]) => [type, name]))

/** A tenant's mark counts as the tombstone that will replace it. */
function addKey(contents: SpaceContents, kv: Pick<KeyValue, 'key' | 'value' | 'lease'>, isBeingDeleted: boolean): void {
  const { key, value, lease } = withTombstoneForMark(kv)
  contents.set(latin1(key), { value: shown(value), expires: isBeingDeleted || lease !== 0n })
}

function addValues(contents: SpaceContents, record: Uint8Array): void {
  const decoded = AVAILABLE_WATCH_RESPONSE.decode(record)
  if (!decoded.ok) throw new SkeinError(decoded.error)
  for (const { type, map, name, element, removed, values, sum, endingSum, leftMs } of decoded.value.changes) {
    const path = [map, name, element].filter(({ length }) => length > 0).map((part) => latin1(part))
    const key = `${TYPE_NAMES.get(type)}:${path.join(':')}`
    // A backup leaves out the increments that expire.
    const value = type === VALUE_TYPE.counter ? String(sum - endingSum) : shown(values[0]?.value ?? element)
    if (removed || (type === VALUE_TYPE.counter && value === '0')) contents.delete(key)
    else contents.set(key, { value, expires: type !== VALUE_TYPE.counter && leftMs > 0 })
  }
}

export async function savedContents(
  context: BackupContext,
  { spaces }: Pick<Manifest, 'spaces'>,
  name: string,
  kind: SavedKind,
): Promise<SpaceContents | undefined> {
  const space = spaces.find((one) => one.name === name)
  if (space === undefined) return undefined
  const contents: SpaceContents = new Map()
  const isBeingDeleted = followTenantDeletions()
  const add = (pair: BackupPair): void => {
    if (kind === 'available' && isValuesRecord(pair)) addValues(contents, pair.value)
    if (kind === 'sharded' && isShardedKey(pair))
      contents.set(latin1(pair.key.subarray(1)), { value: shown(pair.value), expires: false })
    const live = kind === 'strong' ? liveRecordOf(pair.key, pair.value) : undefined
    if (live?.type === 'pair') addKey(contents, live.pair, isBeingDeleted(live.pair))
  }
  const parts = verifiedChunks(context, readSpace(context, space), { onPairs: (pairs) => pairs.forEach(add) })
  while ((await parts.next()).done !== true);
  return contents
}

/** Reads a space. An available space is read at any one replica. */
export async function liveContents(client: Client, name: string, kind: SavedKind): Promise<SpaceContents> {
  const contents: SpaceContents = new Map()
  const isBeingDeleted = followTenantDeletions()
  if (kind === 'available')
    for await (const record of client.space(name, { kind }).backup.save()) addValues(contents, record)
  else if (kind === 'sharded')
    for await (const { keyBytes, bytes } of client
      .space(name, { kind: 'sharded' })
      .with({ codec: codecs.bytes })
      .scan())
      contents.set(latin1(keyBytes), { value: shown(bytes), expires: false })
  else
    for (const kv of (await spaceOf(client, name).range({ prefix: '' })).kvs) addKey(contents, kv, isBeingDeleted(kv))
  return contents
}

/** Lists a strong or sharded space's keys with their last revisions, which even a write of the same value changes. */
export async function revisionsOf(
  client: Client,
  name: string,
  kind: Exclude<SavedKind, 'available'>,
  isIgnored: (key: string) => boolean,
): Promise<readonly string[]> {
  const space = kind === 'sharded' ? client.space(name, { kind: 'sharded' }) : spaceOf(client, name)
  const lines: string[] = []
  const isBeingDeleted = followTenantDeletions()
  for await (const { keyBytes, bytes, modRevision, lease } of space.with({ codec: codecs.bytes }).scan()) {
    if (isBeingDeleted({ key: keyBytes, value: bytes })) continue
    const settled = withTombstoneForMark({ key: keyBytes, value: bytes })
    const key = latin1(settled.key)
    // The leader replaces a tenant's mark with its tombstone at any time.
    if (isTenantTombstone(settled.value)) lines.push(`${name}: ${key}`)
    // Keys with a lease may expire, and a killed run's request for the marker may arrive late.
    else if (!lease && !MARKERS.includes(key) && !isIgnored(key)) lines.push(`${name}: ${key} at ${modRevision}`)
  }
  return [...new Set(lines)].toSorted()
}

export const MARKERS: readonly string[] = [MARKER_KEY, `register:${MARKER_KEY}`]

/** Compares a restored space with its backup, except for the keys in `ignored`. */
export function differencesOf(saved: SpaceContents, found: SpaceContents, ignored: ReadonlySet<string>): string[] {
  return [...new Set([...saved.keys(), ...found.keys()])].flatMap((key) => {
    const [expected, actual] = [saved.get(key), found.get(key)]
    if (ignored.has(key) || (expected?.expires === true && actual === undefined)) return []
    if (expected?.value !== actual?.value)
      return [`${key} is ${actual?.value ?? 'missing'}, and in the backup ${expected?.value ?? 'missing'}`]
    return expected?.expires === actual?.expires ? [] : [`${key} has gained or lost its lease or TTL`]
  })
}

/** A backup directory, as one operator and its model use it. */
export interface OperatorBackups {
  /** For the model, which only reads. */
  readonly context: BackupContext
  /** Runs a command that opens the directory in its process. */
  readonly within: <Report>(
    process: CommandProcess,
    run: (context: BackupContext) => Promise<Report>,
  ) => Promise<Report>
  /** `skein backup`. It checks that a run, however it ends, leaves only intact snapshots. */
  readonly command: Command<SaveReport>
  /** What `skein backup verify` finds. */
  readonly damage: () => Promise<readonly string[]>
}

const BACKUP_STEPS = 24

export function backupsOf(
  { stage }: OperatorStage,
  name: string,
  directory: BackupDirectory = new BackupDirectory(),
): OperatorBackups {
  const context = directory.open(`${name}-model`, stage.simulation.process('model'))
  const within: OperatorBackups['within'] = async (process, run) => run(directory.open(name, process))
  const damage = async (): Promise<readonly string[]> => {
    if ((await listSnapshots(context)).length === 0) return []
    return (await checkTarget(context)).damage.map(
      ({ moment, what, reason }) => `the snapshot ${moment} is damaged: ${what}: ${reason}`,
    )
  }
  const command: Command<SaveReport> = {
    title: 'backup DIR',
    steps: BACKUP_STEPS,
    run: async (process) => within(process, async (own) => backUp(process, own)),
    // Another command holds the lock, or a disk was so full that the pin was dropped.
    retries: ({ code }) => code === 'data-in-use' || code === 'lease-lost',
    async checkUnharmed() {
      directory.exit(name)
      return damage()
    },
    checkDone: damage,
  }
  return { context, within, command, damage }
}

/** Backs up until only unfinished restores, which may last, are incomplete. Below their feature level, objects are left out for good. */
export async function completeBackup(
  { perform }: OperatorStage,
  { command }: OperatorBackups,
): Promise<SaveReport | undefined> {
  const result = await perform({
    ...command,
    isAuxiliary: true,
    async run(process) {
      const report = await command.run(process)
      const lacksObjects = report.lacksObjects !== undefined
      const lacksWrites = report.manifest.staleSpaces?.some(({ isRestoring }) => isRestoring !== true) === true
      if (!lacksWrites && report.lostChunks === 0 && !lacksObjects) return report
      throw new SkeinError(failure('no-leader', `the snapshot ${report.name} is incomplete`))
    },
  })
  return result.type === 'done' ? result.report : undefined
}
