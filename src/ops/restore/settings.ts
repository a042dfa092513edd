/** Restores the replication factors and leader zones of a space and its shards. */
import { compareBytes, DEFAULT_REPLICAS, EMPTY, quote, SkeinError } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceSettings } from '../../protocol/wire/index.ts'

/** Receives the results and warnings of a restore. */
export type Reporter = {
  readonly json: boolean
  print(line: string): void
  object(value: unknown): void
  progress(line: string): void
}

/** Builds a full command line for the cluster from the arguments `words`. */
export type CommandLine = (words: string) => string

type Operator = { readonly client: Client; readonly output: Reporter; readonly commandLine: CommandLine }

/**
 * Returns the saved settings of the shard that held `key`. An unsharded space has one entry, starting at the empty key.
 */
export function settingsAt(saved: readonly SpaceSettings[], key: Uint8Array): SpaceSettings | undefined {
  return saved.toSorted((a, b) => compareBytes(a.start, b.start)).findLast(({ start }) => compareBytes(start, key) <= 0)
}

/**
 * Restores each shard's replication factor and leader zone. The space was created with its first shard's factor, so
 * only shards that differed are resized, and none if `keepsReplicas`. Keeps a leader zone that is already set.
 */
export async function restoreSettings(
  operator: Operator,
  name: string,
  { saved, keepsReplicas }: { readonly saved: readonly SpaceSettings[]; readonly keepsReplicas: boolean },
): Promise<void> {
  const { client } = operator
  const usual = settingsAt(saved, EMPTY)?.copies
  if (saved.every(({ copies, leadZone }) => copies === usual && leadZone === '')) return
  for (const group of await client.spaces.list()) {
    const settings =
      (group.shard?.of ?? group.name) === name ? settingsAt(saved, group.shard?.from ?? EMPTY) : undefined
    if (settings === undefined) continue
    if (!keepsReplicas && settings.copies !== usual && settings.copies !== group.wanted)
      await client.spaces.resize(group.name, settings.copies)
    await restoreLeadZone(operator, group, settings.leadZone)
  }
}

/**
 * Runs `restoreObjects`, which creates the object metadata space, then restores that space's replication factor and
 * leader zone. Never lowers an existing factor. A saved factor of 3, the default, is skipped: five-server clusters
 * raise it.
 */
export async function withMetadataSettings<T>(
  operator: Operator,
  { saved, wasEmpty }: { readonly saved: SpaceSettings | undefined; readonly wasEmpty: boolean },
  restoreObjects: () => Promise<T>,
): Promise<T> {
  const { client, output } = operator
  if (saved === undefined || (saved.copies === DEFAULT_REPLICAS && saved.leadZone === '')) return restoreObjects()
  const find = async (): Promise<SpaceInfo | undefined> =>
    (await client.spaces.drain()).spaces.find(({ name }) => name === OBJECT_METADATA_SPACE)
  const before = wasEmpty ? undefined : await find()
  const restored = await restoreObjects()
  const group = await find()
  if (group === undefined) return restored
  if (saved.copies !== DEFAULT_REPLICAS && saved.copies !== group.wanted) {
    if (before === undefined || saved.copies > group.wanted)
      await client.spaces.resize(OBJECT_METADATA_SPACE, saved.copies)
    else
      output.progress(
        `warning: object metadata keeps its replication factor of ${group.wanted}; in the backup it is ${saved.copies}`,
      )
  }
  await restoreLeadZone(operator, group, saved.leadZone)
  return restored
}

/**
 * Restores a space's preferred leader zone. A failure is only a warning, because the new cluster may have different
 * zones.
 */
async function restoreLeadZone(
  { client, output, commandLine }: Operator,
  group: SpaceInfo,
  zone: string,
): Promise<void> {
  if (zone === '' || group.leadZone !== undefined) return
  await client.spaces.lead(group.name, zone).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'invalid-request') throw error
    const later = commandLine(`space lead ${group.name} --zone ${quote(zone)}`)
    output.progress(
      `warning: the leader zone of ${group.name} was not restored: ${error.message}. Set it later: ${later}`,
    )
  })
}
