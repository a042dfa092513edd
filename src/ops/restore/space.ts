/** Restores one space into a running cluster: observes the destination, asks the planner, and carries out its plan. */
import { codecs, type Client, type SpaceInfo } from '../../client/index.ts'
import { EMPTY, latin1, refuse, SkeinError, text, toHex } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { isCatalogueKey, type BackupPair, type IndexRecord, type SpaceSettings } from '../../protocol/wire/index.ts'
import { indexIn } from '../../replication/replica/index.ts'
import { liveRecordOf, type Lease } from '../../storage/mvcc/index.ts'
import {
  followTenantDeletions,
  isShardedKey,
  isValuesRecord,
  putMissing,
  restoreIndex,
  restorePermissions,
  restoreSavedPermissions,
  restoreShardedPairs,
  withTombstoneForMark,
} from '../backup/formats/index.ts'
import { mergeValues, planMerge, TORN, type ReadRecords, type SavedValues } from '../backup/index.ts'
import { count } from '../health/index.ts'
import { replaceAutoSettings } from './auto-settings.ts'
import { observeSpace, type Cluster } from './destination.ts'
import { isRejection, type Intent } from './intents.ts'
import { restoreMarker, strongSpace, type RestoreMarker } from './marker.ts'
import { planSpace, type Destination, type SpacePlan, type SpaceRequest } from './plan.ts'
import { backlogOf, type FoundQueue } from './queue-census.ts'
import { pauseQueue } from './queue-pause.ts'
import { backlogField, printBacklog } from './queue-report.ts'
import { findReordered, isDueKey, isRunHeader, restrictedQueueOf } from './queues.ts'
import { revisionsToSkip, trySkip } from './revision-skip.ts'
import { beginRestore, completeRestore } from './revisions.ts'
import { restoreSettings, settingsAt, type CommandLine, type Reporter } from './settings.ts'
import { readPairs, rejectIfReplaced, restorePairs, type OnProgress, type SpaceBackup } from './space-backup.ts'
import { deleteRestoreUser, enableAuth, hasAuthEnabled, requiresAuth, restoreUsers, type Credentials } from './users.ts'

export type SpaceRestore = Cluster & {
  readonly output: Reporter
  /** Connects to the same cluster as another user. */
  readonly connectAs: (auth: Credentials) => Client
  /** The name of the destination space, and where its backup is, for messages. */
  readonly source: { readonly name: string; readonly file: string }
  readonly file: SpaceBackup
  /** The replication factor from `--replicas`, which overrides the saved ones in `settings`. */
  readonly copies: number | undefined
  readonly settings: readonly SpaceSettings[]
  readonly bumpRevision: number
  readonly commandLine: CommandLine
  readonly onProgress?: OnProgress
  /** Called after a warning that the space will lack data or order, which the exit code must show. */
  readonly onInexact?: () => void
  readonly pausesQueues?: boolean
  /** `--allow-public`: a space that had users may go into a cluster without any. */
  readonly allowsPublic?: boolean
  readonly isOneOfSeveral?: boolean
  /** Finds out whether a space that is in use has its data from this backup. */
  readonly checksOrigin?: boolean
  /** Released once the space itself shows its restore, so that deleting the space gives the restore up. */
  readonly intent?: Intent
}

type PlanOf<Type extends SpacePlan['type']> = Extract<SpacePlan, { readonly type: Type }>

/** Each new plan answers a change to the space: its creation, or a client's first write. */
const MAX_PLANS = 4

export function requestOf({ source, file, bumpRevision, commandLine }: SpaceRestore): SpaceRequest {
  return {
    name: source.name,
    kind: file.kind,
    digest: digestOf(file),
    hasAuth: hasAuthEnabled(file.users),
    skipsRevisions: bumpRevision > 0,
    commandLine,
  }
}

const digestOf = ({ summary }: SpaceBackup): string => toHex(summary.sha256)

/** Resolves with what `restoreSpace` would do now, and changes nothing. */
export async function previewSpace(restore: SpaceRestore): Promise<SpacePlan> {
  const { client, source, file, bumpRevision } = restore
  const plan = planSpace(requestOf(restore), await observe(restore, await valuesOf(restore), undefined))
  const skips = plan.type === 'values' && file.kind === 'strong' && bumpRevision > 0
  // Every space has reached revision 1, so this only asks whether the cluster can skip.
  const reason = skips ? await trySkip(strongSpace(client, source.name), source.name, 1) : undefined
  return reason === undefined ? plan : { type: 'refused', reason }
}

/** Rejects if the plan refuses. Resolves with the plan if the space is in use, and so stays as it is. */
export async function restoreSpace(restore: SpaceRestore): Promise<PlanOf<'in-use'> | undefined> {
  const values = await valuesOf(restore)
  let created: bigint | undefined
  let isUsed = false
  for (let plans = 0; plans < MAX_PLANS; plans++) {
    const found = await observe(restore, values, created)
    // Only the server knows all traces of use, such as an empty queue.
    const destination: Destination = isUsed && found.type === 'strong' ? { ...found, history: 'used' } : found
    const plan = planSpace(requestOf(restore), destination)
    if (plan.type === 'refused') throw new SkeinError(plan.reason)
    if (plan.type === 'in-use') return plan
    if (plan.type === 'revisions') {
      if (await restoreWithRevisions(restore, plan)) return undefined
      isUsed = true
    } else if (plan.creates) created = (await createWithIntent(restore))?.clusterId
    else {
      if (plan.type === 'merge' && values !== undefined) await restoreAvailable(restore, plan, values)
      else if (plan.type === 'values') await restoreKeys(restore, plan)
      return undefined
    }
  }
  return refuse(
    'already-exists',
    `another client keeps changing the space ${restore.source.name}`,
    'Choose another name.',
  )
}

function observe(
  restore: SpaceRestore,
  values: SavedValues | undefined,
  created: bigint | undefined,
): Promise<Destination> {
  const { source, file, bumpRevision, checksOrigin = false, allowsPublic = false, intent } = restore
  return observeSpace(restore, {
    name: source.name,
    file,
    values,
    bumpRevision,
    allowsPublic,
    checksOrigin,
    created,
    intent,
  })
}

async function valuesOf({ world, file }: SpaceRestore): Promise<SavedValues | undefined> {
  if (file.kind !== 'available') return undefined
  return planMerge(digestOf(file), (take) =>
    readPairs(world, file.path, async (pairs) => {
      for (const pair of pairs) if (isValuesRecord(pair)) await take(pair.value)
    }),
  )
}

/** The replication factor of a new space. Undefined for the default. */
export const replicasOf = ({ copies, settings, file }: SpaceRestore): number | undefined =>
  copies ?? settingsAt(settings, EMPTY)?.copies ?? file.shards?.replicas

function creationOptions(restore: SpaceRestore): { readonly replicas?: number } {
  const replicas = replicasOf(restore)
  return replicas === undefined ? {} : { replicas }
}

/** Until it has its marker, a new space would pass for an empty one. */
async function createWithIntent(restore: SpaceRestore): Promise<SpaceInfo | undefined> {
  const isNewIntent = await restore.intent?.record()
  try {
    return await create(restore).catch(ignoreExisting)
  } catch (error) {
    if (isNewIntent === true && isRejection(error)) await restore.intent?.release()
    throw error
  }
}

async function create(restore: SpaceRestore): Promise<SpaceInfo | undefined> {
  const { client, source, file } = restore
  const options = creationOptions(restore)
  if (file.kind !== 'sharded') return client.spaces.create(source.name, { ...options, kind: file.kind })
  return (await client.spaces.createSharded(source.name, { ...options, splits: file.shards?.splits ?? [] }))[0]
}

function ignoreExisting(error: unknown): undefined {
  if (!(error instanceof SkeinError) || error.code !== 'space-exists') throw error
}

/** Restores what the catalogue had of the space. The other kinds have their permissions among their records. */
async function applySettings(restore: SpaceRestore): Promise<void> {
  const { client, output, source, file } = restore
  await restoreSettings(restore, source.name, { saved: restore.settings, keepsReplicas: restore.copies !== undefined })
  if (file.kind === 'strong' && file.sharedUsers !== undefined && source.name !== 'default')
    reportMissingUsers(await restorePermissions(client, source.name, file.sharedUsers), output)
}

const skipOf = ({ world, file, bumpRevision }: SpaceRestore): number =>
  revisionsToSkip(file.summary.revision, bumpRevision, world.clock.wallMs())

/** Resolves with false, and has restored nothing, if a client has used the space. */
async function restoreWithRevisions(restore: SpaceRestore, plan: PlanOf<'revisions'>): Promise<boolean> {
  const { world, client, output, source, file, onProgress } = restore
  if (plan.creates) await client.spaces.reserve(source.name, creationOptions(restore)).catch(ignoreExisting)
  const space = client.space(source.name)
  const begun = await beginRestore(space, file).catch((error: unknown) => {
    // Another command has begun with another backup, as the next plan reports.
    if (!(error instanceof SkeinError) || error.code !== 'already-exists') throw error
  })
  if (begun === undefined || begun.phase === 'in-use') return false
  await restore.intent?.release()
  await warnOf(restore, plan)
  let { revision } = begun
  if (begun.phase === 'restoring') {
    if (begun.last.length > 0 && !output.json) output.print(`${source.name} was restored in part: resuming`)
    await applySettings(restore)
    revision = await completeRestore(world, space, file, {
      begun,
      bumpRevision: skipOf(restore),
      onProgress,
    })
  }
  await reportStrong(restore, revision)
  return true
}

async function reportStrong(restore: SpaceRestore, revision: number | undefined): Promise<void> {
  const { client, output, source, file, commandLine } = restore
  const { name } = source
  const { keys } = file
  const users = file.users.filter(({ type }) => type === 'user').length
  const what = `${count(keys, 'key')}${users === 0 ? '' : ` and ${count(users, 'user')}`}`
  if (output.json)
    output.object({
      space: name,
      file: source.file,
      keys,
      users,
      revision,
      ...backlogField(file.backlog.map(backlogOf)),
    })
  else
    output.print(`${name} has ${what} from ${source.file}${revision === undefined ? '' : `, at revision ${revision}`}`)
  reportQueues(restore, name, file)
  if (name !== 'default' && !hasAuthEnabled(file.users) && (await requiresAuth(client.space(name))))
    output.progress(
      `warning: ${name} has users of its own, although it had none in the backup. To use those of default: ${commandLine(`auth disable --space ${name}`)}`,
    )
}

export function reportQueues(
  {
    output,
    commandLine,
    pausesQueues = false,
    onInexact,
  }: Pick<SpaceRestore, 'output' | 'commandLine' | 'pausesQueues' | 'onInexact'>,
  space: string,
  { backlog }: SpaceBackup,
): void {
  if (!printBacklog({ output, commandLine, pausesQueues, isDryRun: false }, [{ space, queues: backlog }])) onInexact?.()
}

/** Marks the space as being restored, and applies its saved settings. */
async function beginByValue(restore: SpaceRestore, plan: PlanOf<'values'>): Promise<RestoreMarker> {
  const { client, source, file, output } = restore
  const marker = restoreMarker(client, source.name, file.kind, digestOf(file))
  if (file.kind === 'strong' && restore.bumpRevision > 0) {
    // Clients may have used the space since the interrupted run's skip, and another would compact their history.
    const skipped = plan.resumes ? restore.bumpRevision : skipOf(restore)
    const reason = await trySkip(strongSpace(client, source.name), source.name, file.summary.revision + skipped)
    if (reason !== undefined) throw new SkeinError(reason)
  }
  if (!plan.resumes) await marker.put()
  else if (!output.json)
    output.print(
      `${source.name} was restored in part: what is there now stays, and what was deleted since then comes back`,
    )
  // Authentication will hide the marker from a command without credentials.
  if (hasAuthEnabled(file.users)) await restore.intent?.record()
  else await restore.intent?.release()
  await applySettings(restore)
  await warnOf(restore, plan)
  return marker
}

/** Warns of what a plan's path loses or risks. */
export async function warnOf(restore: SpaceRestore, plan: SpacePlan): Promise<void> {
  const {
    world,
    source: { name },
    file,
    output,
    onInexact,
  } = restore
  if (file.isPartial && !('reason' in plan)) {
    output.progress(`warning: ${name} gets only a part of its data: this backup was made during an unfinished restore`)
    onInexact?.()
  }
  if (file.tear !== undefined && !('reason' in plan)) {
    output.progress(`warning: ${name} ${TORN}: ${file.tear}`)
    onInexact?.()
  }
  if (plan.type === 'merge' && plan.silence !== undefined)
    output.progress(
      `warning: whatever the other replicas of ${name} have will be merged with the backup: ${plan.silence}`,
    )
  if (plan.type !== 'values' || plan.obstacle === undefined) return
  const { why: reason, hint } = plan.obstacle
  const tokens = restore.bumpRevision > 0 ? '' : ' Its revisions start over, so fencing tokens fall.'
  output.progress(
    `warning: ${name} is restored by value, because ${reason}.${tokens} Its keys lose their versions, and jobs their order and attempt counts. It accepts clients during the restore. ${hint}`,
  )
  const reordered = await findReordered(file.queues, async (take) =>
    readPairs(world, file.path, (pairs) => take(keysIn(pairs))),
  )
  for (const { queue, group } of reordered)
    output.progress(
      `warning: the jobs of the group ${JSON.stringify(group)} in the queue ${JSON.stringify(queue)} may run out of order`,
    )
  if (reordered.length > 0) onInexact?.()
}

async function restoreKeys(restore: SpaceRestore, plan: PlanOf<'values'>): Promise<void> {
  const marker = await beginByValue(restore, plan)
  if (restore.file.kind === 'sharded') return restoreSharded(restore, marker)
  const space = strongSpace(restore.client, restore.source.name)
  if (hasAuthEnabled(restore.file.users)) await restoreAuthenticated(restore, space, plan)
  else {
    await restoreStrongValues(restore, space)
    await restoreUsers(space, restore.file.users, plan.resumes)
    await marker.delete()
  }
  return reportStrong(restore, undefined)
}

/** Enables authentication before the first key is written. */
async function restoreAuthenticated(restore: SpaceRestore, given: Client, plan: PlanOf<'values'>): Promise<void> {
  const { world, source, file } = restore
  await restoreUsers(given, file.users, plan.resumes)
  const own = (await requiresAuth(given)) ? undefined : restore.connectAs(await enableAuth(world, given))
  try {
    const client = own ?? restore.client
    const space = strongSpace(client, source.name)
    await restoreStrongValues(restore, space)
    await restore.intent?.release()
    await restoreMarker(client, source.name, file.kind, digestOf(file)).delete()
    await deleteRestoreUser(space)
  } finally {
    own?.close()
  }
}

async function restoreSharded(restore: SpaceRestore, marker: RestoreMarker): Promise<void> {
  const { world, client, output, source, file } = restore
  const missingUsers: string[] = []
  const duplicates: string[] = []
  const write = async (pairs: readonly BackupPair[]): Promise<void> =>
    void missingUsers.push(...(await restoreShardedPairs(client, source.name, pairs, duplicates)))
  const isDeclaration = (pair: BackupPair): boolean =>
    isShardedKey(pair) && isCatalogueKey(latin1(pair.key.subarray(1)))
  const writeDeclarations = async (): Promise<void> =>
    rejectIfReplaced(file, await readPairs(world, file.path, async (pairs) => write(pairs.filter(isDeclaration))))
  let declarations = 0
  const read = await restorePairs(world, file, restore.onProgress, async (pairs) => {
    const others = pairs.filter((pair) => !isDeclaration(pair))
    declarations += pairs.length - others.length
    await write(others).catch(async (error: unknown) => {
      // A table that was dropped here takes its records only once each shard knows its new declaration.
      if (!(error instanceof SkeinError) || error.code !== 'precondition-failed') throw error
      await writeDeclarations()
      const space = client.space(source.name, { kind: 'sharded' })
      for (const { name, perTenant } of await space.tables())
        await (perTenant ? space.table(name, { perTenant }) : space.table(name)).migrated()
      await write(others)
    })
  })
  rejectIfReplaced(file, read)
  if (declarations > 0) await writeDeclarations()
  for (const duplicate of duplicates) output.progress(duplicate)
  if (duplicates.length > 0)
    refuse(
      'unique-violation',
      `${source.name} lacks ${count(duplicates.length, 'key')}: free the values, and repeat this`,
    )
  await marker.delete()
  const { keys } = file
  if (output.json) output.object({ space: source.name, file: source.file, keys, missingUsers })
  else output.print(`${source.name} has ${count(keys, 'key')} from ${source.file}`)
  reportMissingUsers(missingUsers, output)
}

/** Writes the leases and each key's latest value as an ordinary client, and builds the indexes. */
async function restoreStrongValues(restore: SpaceRestore, space: Client): Promise<void> {
  const { world, file, onProgress } = restore
  const indexes: IndexRecord[] = []
  // The file stores keys before the leases that they are attached to.
  await readPairs(world, file.path, async (pairs) => {
    for (const { key, value } of pairs) {
      const found = liveRecordOf(key, value)
      if (found?.type === 'lease') await grant(space, found.lease)
      const index = indexIn({ key, value })
      // A restore by value removes nothing, so it drops no index either.
      if (index !== undefined && index.phase.type !== 'dropped') indexes.push(index)
    }
  })
  const view = space.with({ codec: codecs.bytes })
  const write = async (keys: readonly KeyValue[]): Promise<void> => {
    await putMissing(view, keys, async (operations) => space.writeMany(operations))
    await replaceAutoSettings(space, keys)
  }
  const writeOnly = async (isWanted: (kv: KeyValue) => boolean): Promise<void> =>
    rejectIfReplaced(file, await readPairs(world, file.path, async (pairs) => write(keysIn(pairs).filter(isWanted))))
  const isRestriction = (kv: KeyValue): boolean => restrictedQueueOf(kv) !== undefined

  // Workers may be running, so the pauses and limits of queues go first, and what starts a delayed job or a run last.
  if (file.queues.length > 0) await writeOnly(isRestriction)
  // Settings that an application has written meanwhile stay, but not without the pause.
  if (restore.pausesQueues === true) for (const queue of file.backlog) await ensurePaused(space, queue)
  let [dueKeys, headers, declarations] = [0, 0, 0]
  const isBeingDeleted = followTenantDeletions()
  const read = await restorePairs(world, file, onProgress, async (pairs) => {
    const keys = keysIn(pairs)
      .filter((kv) => !isBeingDeleted(kv))
      .map(withTombstoneForMark)
    dueKeys += keys.filter(isDueKey).length
    headers += keys.filter(isRunHeader).length
    declarations += keys.filter(isOfCatalogue).length
    const others = keys.filter((kv) => !isRestriction(kv) && !isDueKey(kv) && !isRunHeader(kv) && !isOfCatalogue(kv))
    await write(others).catch(async (error: unknown) => {
      // A table that was dropped here takes its records only after its declaration.
      if (!(error instanceof SkeinError) || error.code !== 'precondition-failed') throw error
      await writeOnly(isOfCatalogue)
      await write(others)
    })
  })
  rejectIfReplaced(file, read)
  if (declarations > 0) await writeOnly(isOfCatalogue)
  if (headers > 0) await writeOnly(isRunHeader)
  if (dueKeys > 0) await writeOnly(isDueKey)
  // After the keys, since a constraint would reject duplicates that are older than it. No client creates a table's indexes
  // once its declaration is there.
  for (const { definition, isUnique } of indexes)
    await restoreIndex(space, { ...definition, isDropped: false, ...(isUnique === true && { isUnique }) })
}

async function ensurePaused(space: Client, { queue, settingsKey, pausedBy }: FoundQueue): Promise<void> {
  if (pausedBy === 'user') await space.queue(settingsKey.subarray(0, -'/settings'.length)).pause()
  if (pausedBy === 'restore' && (await pauseQueue(space, settingsKey)) === undefined)
    refuse(
      'already-exists',
      `the queue ${queue} cannot be paused: a client has written other data to ${text(settingsKey)}`,
    )
}

/** Written after the records, because a declaration turns on checks that older records may fail. */
const isOfCatalogue = ({ key }: KeyValue): boolean => isCatalogueKey(latin1(key))

const keysIn = (pairs: readonly BackupPair[]): readonly KeyValue[] =>
  pairs.flatMap(({ key, value }) => {
    const found = liveRecordOf(key, value)
    return found?.type === 'pair' ? found.pair : []
  })

async function grant(space: Client, { id, ttl, remaining }: Lease): Promise<void> {
  try {
    await space.grantLease(remaining === 0 ? ttl : remaining, { id, keepAlive: false })
  } catch (error) {
    // An interrupted earlier restore has already granted the lease.
    if (!(error instanceof SkeinError) || error.code !== 'lease-exists') throw error
  }
}

async function restoreAvailable(restore: SpaceRestore, plan: PlanOf<'merge'>, saved: SavedValues): Promise<void> {
  const { world, client, output, source, file } = restore
  const { name } = source
  const missingUsers = new Set<string>()
  const load: ReadRecords = async (take) => {
    const read = await restorePairs(world, file, restore.onProgress, async (pairs) => {
      for (const pair of pairs) if (isValuesRecord(pair)) await take(pair.value)
      for (const user of await restoreSavedPermissions(client, name, pairs)) missingUsers.add(user)
    })
    rejectIfReplaced(file, read)
  }
  const space = client.space(name, { kind: 'available' })
  if (plan.resumes && !output.json) output.print(`${name} was restored in part: resuming`)
  await warnOf(restore, plan)
  await applySettings(restore)
  const onMarked = async (): Promise<void> => restore.intent?.release()
  await mergeValues({ world, space, generation: plan.generation, saved }, plan.round, load, onMarked)
  if (output.json) output.object({ space: name, file: source.file, missingUsers: [...missingUsers] })
  else output.print(`${name} has ${file.isPartial ? 'the' : 'all'} values from ${source.file}`)
  reportMissingUsers([...missingUsers], output)
}

function reportMissingUsers(missingUsers: readonly string[], output: Reporter): void {
  if (missingUsers.length > 0 && !output.json)
    output.print(`  These users of the backup do not exist in this cluster: ${missingUsers.join(', ')}`)
}
