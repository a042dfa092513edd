/**
 * `skein restore --whole-cluster`: restores everything into a second cluster, whose scaling hook may be running and
 * whose servers crash.
 */
import { type Client, type ClientOptions, connectClient } from '../../../client/index.ts'
import type { Signer } from '../../../objects/s3/index.ts'
import type { SaveReport } from '../../../ops/backup/index.ts'
import { inspectCluster, isComplete, MIN_SKIPPED_REVISIONS } from '../../../ops/restore/index.ts'
import { previewWholeCluster, restoreWholeCluster } from '../../../ops/restore/index.ts'
import { underLock } from '../../../ops/scale/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { SimCluster } from '../../cluster.ts'
import { openRestore } from '../backup-commands.ts'
import type { OperatorBackups } from './backup-model.ts'
import { backupsOf, completeBackup, differencesOf, liveContents, MARKERS } from './backup-model.ts'
import { revisionsOf, savedContents } from './backup-model.ts'
import { CHAIN, chainProblems, lengthsIn, whileChainGrows } from './causal-chain.ts'
import { presignAfterBackup } from './old-links.ts'
import type { CommandProcess } from './command-process.ts'
import { bucketDifferences, fillBucket, objectsAt, SMALL_CHUNKS } from './operator-restore-bucket.ts'
import { onceConverged } from './operator-restore.ts'
import { expectLeaderZones, LEAD } from './operator-zones.ts'
import { checkWithWorkloads, type MixedOperator, type OperatorStage } from './operator.ts'
import { expectNewTokens } from './restored-tokens.ts'
import { withSecondCluster } from './second-cluster.ts'
import { ROOT } from './users.ts'

const BUCKET = 'records'
const LINKED_OBJECT = 'linked'
const TITLE = 'restore DIR --whole-cluster'
const RESTORE_STEPS = 45
const MAX_CRASH_DELAY_MS = 100
const MAX_DOWNTIME_MS = 1_500
const HOOK_ROUND_MS = 150
/** The hook's own lock, which it takes in `default` once that is restored. */
const HOOK_LOCK = /^skein\/scale\//

type Destination = { readonly fresh: SimCluster; readonly client: Client }
/** What a run did, or a dry run would do. `failed` names the steps that are incomplete. */
type Summary = { readonly spaces: readonly string[]; readonly objects: number; readonly failed: readonly string[] }

export const RESTORE_CLUSTER: MixedOperator = {
  name: 'restore-cluster',
  // Enabling authentication invalidates the model's access key.
  excludes: ['quota', 'auth'],
  server: SMALL_CHUNKS,
  preparationMs: 4_000,
  start: (operator) => ({
    async act() {
      const backups = backupsOf(operator, 'restore-cluster')
      const signer = await fillBucket(operator, BUCKET)
      await operator.insist(async () => operator.client.bucket(BUCKET).put(LINKED_OBJECT, 'private'))
      const checkLeaderZones = expectLeaderZones(operator)
      const snapshot = await whileChainGrows(operator, async () => completeBackup(operator, backups))
      if (snapshot === undefined) return
      const server = { ...SMALL_CHUNKS, ...(operator.mix.operators.includes(LEAD.name) && LEAD.server) }
      await withSecondCluster(operator, { first: 101, server }, async (fresh, client) => {
        const link = { bucket: BUCKET, key: LINKED_OBJECT, address: fresh.endpoints[0] ?? '' }
        const followOldLink = operator.mix.hasUsers === true ? await presignAfterBackup(operator, link) : undefined
        const stopHook = operator.draw('hook') < 0.5 ? await startHook(operator, client) : undefined
        const keepsRevisions = operator.draw('keep revisions') < 0.5
        const checkTokens = keepsRevisions ? undefined : await expectNewTokens(operator, operator.client)
        const printed: string[] = []
        const isDone = await restoreInto(
          operator,
          backups,
          snapshot,
          { fresh, client, bumpRevision: keepsRevisions ? 0 : MIN_SKIPPED_REVISIONS },
          (line) => void printed.push(line),
        )
        await stopHook?.()
        if (!isDone) return
        operator.count('restores')
        const problems = await differences(operator, backups, { snapshot, signer }, { fresh, client })
        for (const problem of [...problems.map((one) => `outcome: ${TITLE}: ${one}`), ...fresh.problems])
          operator.report(problem)
        await checkChain(operator, snapshot, client)
        await followOldLink?.(client)
        await checkLeaderZones(client, printed)
        for (const { name, revision } of snapshot.manifest.spaces)
          await checkWithWorkloads(operator, name, {
            root: client,
            name,
            revision: keepsRevisions ? revision : undefined,
          })
        await checkTokens?.(client, TITLE)
      })
    },
  }),
}

async function checkChain(
  { insist, report, count }: OperatorStage,
  snapshot: SaveReport,
  client: Client,
): Promise<void> {
  const spaces = await insist(async () => client.spaces.list())
  const buckets = await insist(async () => client.buckets.list())
  // Its last store to be created. A refusal may have ended the set-up.
  if (!buckets.some(({ name }) => name === CHAIN.bucket)) return
  const hasAvailableSpace = spaces.some(({ kind }) => kind === 'available')
  for (const problem of chainProblems(snapshot, await insist(async () => lengthsIn(client)), hasAvailableSpace))
    report(problem)
  count('restored chains')
}

/** Runs rounds as `skein scale run` does, under its lock. Resolves after the first, with a function that stops it. */
async function startHook({ stage: { simulation } }: OperatorStage, client: Client): Promise<() => Promise<void>> {
  const hook = underLock(client, async () => simulation.sleep(HOOK_ROUND_MS))
  const round = async (): Promise<void> =>
    hook(async () => Promise.resolve({ prefix: 'S', first: 101, servers: 3, isGrowOnly: false })).catch(
      (error: unknown) => {
        if (!(error instanceof SkeinError)) throw error
      },
    )
  const state = { isStopped: false }
  await round()
  const running = (async () => {
    while (!state.isStopped) await round().then(async () => simulation.sleep(HOOK_ROUND_MS))
  })()
  return async () => {
    state.isStopped = true
    await running
  }
}

/** Resolves with whether the cluster is restored, as far as the command says. */
async function restoreInto(
  { stage: { simulation }, draw, pick, insist, perform }: OperatorStage,
  backups: OperatorBackups,
  snapshot: SaveReport,
  { fresh, client, bumpRevision }: Destination & { readonly bumpRevision: number },
  print: (line: string) => void,
): Promise<boolean> {
  const open = async ({ world, options: given, ...process }: CommandProcess) => {
    const options: ClientOptions = { ...given, endpoints: fresh.endpoints, auth: ROOT }
    const own = { ...process, world, options, client: connectClient(world, options) }
    const restore = await backups.within(own, async (context) => openRestore(own, context, snapshot.name, print))
    return {
      ...restore,
      bumpRevision,
      status: await inspectCluster(restore),
      snapshot: snapshot.name,
      hasCredentials: true,
    }
  }
  const crash = async (): Promise<void> => {
    const server = pick('victim', fresh.servers)
    await simulation.sleep(draw('crash delay') * MAX_CRASH_DELAY_MS)
    server.crash()
    await simulation.sleep(draw('downtime') * MAX_DOWNTIME_MS)
    server.start()
  }
  let crashed: Promise<void> | undefined
  let runs = 0
  const result = await perform<Summary>({
    title: TITLE,
    steps: RESTORE_STEPS,
    async run(process) {
      runs++
      const whole = await open(process)
      if (draw('crash') < 0.4) crashed ??= crash()
      const summary = { spaces: [] as string[], objects: 0 }
      const failed = await restoreWholeCluster({
        ...whole,
        onStep(_step, _steps, what) {
          if (what !== 'objects') summary.spaces.push(what)
          process.step(what)
        },
        onObjects: ({ report }) => void (summary.objects = report.files + report.kept.length),
      })
      return { ...summary, failed }
    },
    async dryRun(process) {
      const { refusal, lacksSpaces, spaces, objects } = await previewWholeCluster(await open(process))
      if (refusal !== undefined) throw new SkeinError(refusal)
      return {
        spaces: spaces.map(({ name }) => `space ${name}`),
        objects: objects === undefined ? 0 : objects.files + objects.kept.length,
        failed: lacksSpaces || (objects !== undefined && !isComplete(objects)) ? ['something'] : [],
      }
    },
    predicted: ({ spaces, objects, failed }) =>
      [...spaces, `${objects} objects`, failed.length === 0 ? 'complete' : 'incomplete'].join('\n'),
    state: async () => insist(async () => describeCluster(client)),
    tookEffect: () => runs > 1,
    retries: ({ code }) => code === 'lease-lost',
    // An earlier run has completed the restore, and since then a lease has expired or the hook has taken its lock.
    allows: ({ message }) => runs > 1 && message.includes('it was restored before'),
    checkDone: async ({ failed }) => Promise.resolve(failed.map((step) => `${step} is incomplete`)),
  })
  await crashed
  return result.type === 'done' || (result.type === 'refused' && runs > 1)
}

/** The spaces of a cluster, the revisions of their keys, and its buckets. */
async function describeCluster(client: Client): Promise<string> {
  const kinds = new Map((await client.spaces.list()).map(({ name, shard, kind }) => [shard?.of ?? name, kind]))
  const lines: string[] = []
  for (const [name, kind] of kinds) {
    lines.push(`space ${name}`)
    if (kind === 'available') continue
    lines.push(...(await revisionsOf(client, name, kind, (key) => HOOK_LOCK.test(key))))
  }
  for (const { name } of await client.buckets.list()) lines.push(`bucket ${name}`)
  return lines.join('\n')
}

async function differences(
  operator: OperatorStage,
  { context }: OperatorBackups,
  { snapshot, signer }: { readonly snapshot: SaveReport; readonly signer: Signer },
  { fresh, client }: Destination,
): Promise<readonly string[]> {
  const { insist } = operator
  const problems: string[] = []
  const spaces = await insist(async () => client.spaces.list())
  for (const { name } of snapshot.manifest.spaces) {
    const info = spaces.find((one) => (one.shard?.of ?? one.name) === name)
    if (info === undefined) {
      problems.push(`the space ${name} is missing`)
      continue
    }
    const kind = info.kind
    const saved = (await savedContents(context, snapshot.manifest, name, kind)) ?? new Map()
    const found = await onceConverged(operator, kind, async () => {
      const contents = await insist(async () => liveContents(client, name, kind))
      const locks = [...contents.keys()].filter((key) => HOOK_LOCK.test(key))
      return differencesOf(saved, contents, new Set([...MARKERS, ...locks]))
    })
    problems.push(...found.map((problem) => `${name}: ${problem}`))
  }
  // The old access key works, because both clusters have the same cluster key.
  problems.push(...(await bucketDifferences(objectsAt(operator, fresh.endpoints, signer), BUCKET)))
  return problems
}
