/** `skein restore --space`: restores a space of any kind under a new name, beside a live writer or a worker. */
import { type Client, codecs, connectClient } from '../../../client/index.ts'
import { chooseSnapshot, type SaveReport } from '../../../ops/backup/index.ts'
import { MIN_SKIPPED_REVISIONS, previewOneSpace, restoreOneSpace, type Restore } from '../../../ops/restore/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { openRestore } from '../backup-commands.ts'
import { abandonRestore, checkAbandoned } from './abandoned-restore.ts'
import type { OperatorBackups, SavedKind, SpaceContents } from './backup-model.ts'
import { backupsOf, completeBackup, differencesOf, liveContents, MARKERS } from './backup-model.ts'
import { revisionsOf, savedContents } from './backup-model.ts'
import type { CommandProcess } from './command-process.ts'
import type { Command } from './command.ts'
import { createGuardedQueue, startGreedyWorker, type GuardedQueue } from './guarded-queue.ts'
import { checkWithWorkloads, spaceOf, type MixedOperator, type OperatorStage } from './operator.ts'
import { createRestoreWriter } from './restore-writer.ts'
import { expectNewTokens, takeToken } from './restored-tokens.ts'
import { hasCode } from './retry.ts'

const OWN_SPACE = 'vault'
const KINDS = ['strong', 'sharded', 'available', 'available'] as const
const DESTINATIONS = ['missing', 'missing', 'missing', 'empty', 'filled'] as const
const KEYS = ['a/0', 'z/1', 'a/2', 'z/3'] as const
/** Enough to end a batch, so that a restore can stop halfway. */
const FILLER = 'x'.repeat(270_000)
const ABANDON_CHANCE = 0.5
const CALL_GAP_MS = 100
const RESTORE_STEPS = 18
const CONVERGENCE_MS = 30_000
const POLL_MS = 500

type Source = { readonly name: string; readonly kind: SavedKind }

export const RESTORE: MixedOperator = {
  name: 'restore',
  weight: 2,
  rounds: 3,
  // The filler and its restored replicas exceed the small quota.
  excludes: ['quota'],
  start(operator) {
    const backups = backupsOf(operator, 'restore')
    const own = { name: OWN_SPACE, kind: operator.pick('kind', KINDS) }
    let prepared: Promise<SaveReport | undefined> | undefined
    let queue: GuardedQueue | undefined
    let abandoned: Job | undefined
    const prepare = async (): Promise<SaveReport | undefined> => {
      await fill(operator, own)
      if (own.kind === 'strong') queue = await createGuardedQueue(operator, operator.client.space(own.name), 'invoices')
      const snapshot = await completeBackup(operator, backups)
      if (own.kind === 'strong') await takeToken(operator, operator.client.space(own.name))
      return snapshot
    }
    return {
      async act(round) {
        const snapshot = await (prepared ??= prepare())
        if (snapshot === undefined) return
        if (round === 1) {
          if (operator.draw('abandon') >= ABANDON_CHANCE) return
          // The backup may have run twice, and a prune keeps only the newest complete snapshot.
          const newest = await chooseSnapshot(backups.context, { at: undefined, needsObjects: false, warn() {} })
          abandoned = { snapshot: { ...snapshot, ...newest }, source: own, name: 'forgotten', mayBeInUse: false }
          const { command } = commandOf(operator, backups, abandoned)
          return abandonRestore(operator, command, { ...own, name: abandoned.name })
        }
        const others = operator.workloads.flatMap(({ name, kind }) => (kind === 'bucket' ? [] : [{ name, kind }]))
        const source = round === 2 ? own : operator.pick('source', [own, ...others])
        const job = { snapshot, source, name: `restored-${round}`, mayBeInUse: round > 2 }
        await restoreOnce(operator, backups, { ...job, keepsRevisions: operator.draw('keep revisions') < 0.5 })
        if (round === 2 && queue !== undefined)
          await restoreBesideWorker(operator, backups, { snapshot, source, name: 'reused', mayBeInUse: false }, queue)
      },
      settle: async () => abandoned && resumeAbandoned(operator, backups, abandoned),
    }
  },
}

async function create(operator: OperatorStage, { name, kind }: Source): Promise<void> {
  const { client, insist } = operator
  await insist(async () =>
    kind === 'sharded' ? client.spaces.createSharded(name, { splits: ['m'] }) : client.spaces.create(name, { kind }),
  ).catch((error: unknown) => {
    if (!hasCode(error, 'space-exists')) throw error
  })
}

async function put(
  { client, insist }: OperatorStage,
  { name, kind }: Source,
  key: string,
  value: string,
): Promise<void> {
  await insist(async (): Promise<unknown> => {
    if (kind === 'sharded') return client.space(name, { kind: 'sharded' }).put(key, value)
    if (kind === 'strong') return client.space(name).with({ codec: codecs.text }).put(key, value)
    return client.space(name, { kind }).register(key).put(value)
  })
}

/** The model is the backup itself, so it does not matter how often a repeated write takes effect. */
async function fill(operator: OperatorStage, space: Source): Promise<void> {
  const { client, insist, draw } = operator
  await create(operator, space)
  const fillOne = async (key: string): Promise<void> => {
    await put(operator, space, key, 'saved')
    if (space.kind === 'available')
      await insist(async () => client.space(space.name, { kind: 'available' }).counter(key).add(7))
  }
  await Promise.all(KEYS.map(fillOne))
  if (draw('filler') < 0.5) await put(operator, space, 'm/filler', FILLER)
  if (space.kind !== 'strong') return
  const strong = client.space(space.name)
  await insist(async () => strong.put('leased', '', { lease: await strong.grantLease(3_600, { keepAlive: false }) }))
}

type Job = {
  readonly snapshot: SaveReport
  readonly source: Source
  readonly name: string
  readonly mayBeInUse: boolean
  /** `--keep-revisions`, with which the history can be compared. */
  readonly keepsRevisions?: boolean
}

async function tokenCheckOf(operator: OperatorStage, job: Job): Promise<(title: string) => Promise<void>> {
  if (job.source.kind !== 'strong' || job.keepsRevisions === true) return async () => Promise.resolve()
  const check = await expectNewTokens(operator, spaceOf(operator.client, job.source.name))
  return async (title) => check(operator.client.space(job.name), title)
}

async function restoreOnce(operator: OperatorStage, backups: OperatorBackups, job: Job): Promise<void> {
  const { client, pick, insist, perform, report, count } = operator
  const { snapshot, source, name } = job
  const { kind } = source
  const saved = await savedContents(backups.context, snapshot.manifest, source.name, kind)
  if (saved === undefined) return report(`outcome: the snapshot ${snapshot.name} lacks the space ${source.name}`)
  // The backup is the model, so an empty one would equal any empty restore.
  const unsaved = source.name === OWN_SPACE && kind !== 'available' ? KEYS.find((key) => !saved.has(key)) : undefined
  if (unsaved !== undefined) report(`outcome: the snapshot ${snapshot.name} lacks the key ${unsaved} of ${source.name}`)
  // The first restore is not one that must be refused.
  const destination = pick(
    'destination',
    job.mayBeInUse ? DESTINATIONS : DESTINATIONS.filter((one) => one !== 'filled'),
  )
  if (destination !== 'missing') await create(operator, { name, kind })
  // A replica of an available space may not know yet that another has a value.
  const isFilled = destination === 'filled' && kind !== 'available'
  if (isFilled) await put(operator, { name, kind }, 'own/key', 'own')
  const writer = createRestoreWriter(operator, name, kind, isFilled ? new Map() : saved)
  const { command, lines } = commandOf(operator, backups, job, () => writer.poke())
  const own: SpaceContents = new Map([['own/key', { value: 'own', expires: false }]])
  const differences = async (wasInterrupted: boolean): Promise<string[]> => {
    await writer.idle()
    // A killed run's request to write the marker may arrive after the next run has deleted it.
    const ignored = new Set([...writer.keys, ...(wasInterrupted ? MARKERS : [])])
    return onceConverged(operator, kind, async () => {
      const found = await insist(async () => liveContents(client, name, kind))
      return [...differencesOf(isFilled ? own : saved, found, ignored), ...writer.check(found)]
    })
  }
  const checkTokens = await tokenCheckOf(operator, job)
  let runs = 0
  const result = await perform({
    ...command,
    async run(process) {
      runs++
      return command.run(process)
    },
    // An earlier run may have completed the restore.
    allows: (error) =>
      // The writer decides whether the space counts as used.
      error.code === 'already-exists' && (isFilled || runs > 1),
    tookEffect: () => !isFilled,
    checkDone: async (_report, isFirst) => differences(!isFirst),
    async state() {
      const spaces = await insist(async () => client.spaces.list())
      if (!spaces.some((one) => (one.shard?.of ?? one.name) === name)) return 'there is no space'
      // Replicas of an available space differ for a while, so it is compared with the backup after each run instead.
      if (kind === 'available') return 'the space exists'
      return (await insist(async () => revisionsOf(client, name, kind, (key) => writer.keys.has(key)))).join('\n')
    },
  })
  if (result.type === 'stuck') return undefined
  count(`${kind}Restores`)
  const problems = await differences(result.wasInterrupted)
  const isByValue = lines.some((line) => line.includes('restored by value'))
  const keepsRevisions = job.keepsRevisions === true && kind === 'strong' && !isFilled && !isByValue
  if (keepsRevisions) problems.push(...(await historyDifferences(operator, job)))
  if (isFilled && result.type === 'done') problems.push('it succeeds although the space was in use')
  for (const problem of problems) report(`outcome: ${command.title}: ${problem}`)
  if (isFilled) return undefined
  await checkTokens(command.title)
  const revision = keepsRevisions ? savedRevisionOf(job) : undefined
  return checkWithWorkloads(operator, source.name, { root: client, name, revision })
}

const savedRevisionOf = ({ snapshot, source }: Job): number =>
  snapshot.manifest.spaces.find((space) => space.name === source.name)?.revision ?? 0

/** An earlier run may have completed the restore. */
const isInUse = ({ code }: SkeinError): boolean | 'race' => code === 'already-exists' && 'race'

async function resumeAbandoned(operator: OperatorStage, backups: OperatorBackups, job: Job): Promise<void> {
  const { client, insist, perform, report } = operator
  const { snapshot, source, name } = job
  const { kind } = source
  if (!(await checkAbandoned(operator, backups, { snapshot, space: { name, kind } }))) return
  const { command } = commandOf(operator, backups, job)
  await perform({ ...command, isAuxiliary: true, allows: isInUse })
  const saved = (await savedContents(backups.context, snapshot.manifest, source.name, kind)) ?? new Map()
  const problems = await onceConverged(operator, kind, async () =>
    differencesOf(saved, await insist(async () => liveContents(client, name, kind)), new Set(MARKERS)),
  )
  for (const problem of problems) report(`outcome: ${command.title}: ${problem}`)
}

/** A space that was used before is restored by value, and serves workers meanwhile. */
async function restoreBesideWorker(
  operator: OperatorStage,
  backups: OperatorBackups,
  job: Job,
  queue: GuardedQueue,
): Promise<void> {
  const space = operator.client.space(job.name)
  await create(operator, { name: job.name, kind: 'strong' })
  // Unlike a key, a lease that arrives late does not make the restore refuse.
  await operator.insist(async () => space.grantLease(3_600, { keepAlive: false }))
  let stopWorker: ReturnType<typeof startGreedyWorker> | undefined
  // Before the restore has begun, the worker's own keys would make it refuse.
  const { command, lines } = commandOf(operator, backups, job, (printed) => {
    if (printed.some((line) => line.includes('restored by value')))
      stopWorker ??= startGreedyWorker(operator, space, queue)
    // A slow restore gives the worker time between two transactions.
    const { simulation } = operator.stage
    const process = simulation.process(RESTORE.name)
    if (stopWorker !== undefined && !process.paused) simulation.at(simulation.nowMs + CALL_GAP_MS, process.pause())
  })
  const checkTokens = await tokenCheckOf(operator, job)
  const result = await operator.perform({ ...command, isAuxiliary: true, allows: isInUse })
  const hasRestored = result.type === 'done' || result.type === 'refused'
  const isReordered = lines.some((line) => line.includes('out of order'))
  await stopWorker?.(hasRestored ? { isReordered } : undefined)
  if (hasRestored) await checkTokens(command.title)
}

function commandOf(
  { draw }: OperatorStage,
  backups: OperatorBackups,
  { snapshot, source, name, keepsRevisions = false }: Job,
  afterCall?: (lines: readonly string[]) => void,
): { readonly command: Command<void>; readonly lines: readonly string[] } {
  const lines: string[] = []
  const open = async (process: CommandProcess, use: (restore: Restore) => Promise<void>): Promise<void> => {
    const { world, options } = process
    // Each run may go through another server.
    const first = Math.floor(draw('endpoint') * options.endpoints.length)
    const endpoints = [...options.endpoints.slice(first), ...options.endpoints.slice(0, first)]
    const client = connectClient(world, {
      ...options,
      endpoints,
      onCall(call) {
        options.onCall?.(call)
        afterCall?.(lines)
      },
    })
    const restore = await backups.within(process, async (context) =>
      openRestore({ world, client, options }, context, snapshot.name, (line) => void lines.push(line)),
    )
    // As from the file of one space, which serves for any name.
    const { saved } = restore
    const bumpRevision = keepsRevisions ? 0 : MIN_SKIPPED_REVISIONS
    return use({
      ...restore,
      bumpRevision,
      saved: { ...saved, withFile: async (_name, read) => saved.withFile(source.name, read) },
    })
  }
  const command: Command<void> = {
    title: `restore ${source.name}.skein --space ${name}`,
    steps: RESTORE_STEPS,
    run: async (process) => open(process, async (restore) => restoreOneSpace(restore, name)),
    dryRun: async (process) =>
      open(process, async (restore) => {
        const { refusal } = await previewOneSpace({ ...restore, output: { ...restore.output, progress() {} } }, name)
        if (refusal !== undefined) throw new SkeinError(refusal)
      }),
  }
  return { command, lines }
}

/** The replicas of an available space converge only once the faults have healed. */
export async function onceConverged(
  { stage: { simulation, workloadEndMs } }: OperatorStage,
  kind: SavedKind,
  check: () => Promise<string[]>,
): Promise<string[]> {
  const endMs = Math.max(simulation.nowMs, workloadEndMs) + CONVERGENCE_MS
  for (;;) {
    const problems = await check()
    if (problems.length === 0 || kind !== 'available' || simulation.nowMs >= endMs) return problems
    await simulation.sleep(POLL_MS)
  }
}

/** At the backup's revision, both spaces have the same keys with the same revisions, versions and leases. */
async function historyDifferences({ client, insist }: OperatorStage, job: Job): Promise<string[]> {
  const { source, name } = job
  const revision = savedRevisionOf(job)
  const read = async (space: Client): Promise<string> =>
    (await insist(async () => space.range({ prefix: '', keysOnly: true, revision }))).kvs
      .map((kv) => `${kv.createRevision} ${kv.modRevision} ${kv.version} ${kv.lease}`)
      .join()
  try {
    const original = await read(source.name === 'default' ? client : client.space(source.name))
    return original === (await read(client.space(name)))
      ? []
      : [`its keys at revision ${revision} are not the original's`]
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error
    return []
  }
}
