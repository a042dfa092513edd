/** Decides what a single server with `backup` does on an empty directory: it restores itself, begins a store, or refuses. */
import type { Identity, ServerEvent, ServerOptions } from '../../cluster/member/index.ts'
import { refuse } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { removeRestored, withLock, contentOf } from './data-directory.ts'
import { LocalStateFile, readLocalState, type Supersedable } from './local-state.ts'
import { requireFencing, withoutImage } from './mark.ts'
import type { RestoreProgress } from './replay.ts'
import { deploymentOf, requireAvailable } from './reservation.ts'
import { refuseCluster, restoreAndClaim, type ClaimRequest, type RestoreReport } from './restore.ts'
import type { ArchiveSettings } from './settings.ts'
import { soleMember, survey } from './survey.ts'
import { TargetFiles, type ArchiveTarget } from './target-files.ts'

const PROGRESS_EVERY_MS = 500

export type StartContext = {
  readonly world: World
  readonly options: ServerOptions
  readonly target: ArchiveTarget
  readonly onEvent: (event: ServerEvent) => void
}

/** A member gets its data from its peers, and would be a voter that has forgotten its votes. */
export const restoresItself = ({ cluster, join, onEmptyDirectory }: ServerOptions): boolean =>
  join === undefined && cluster?.length === 1 && onEmptyDirectory !== 'awaits-restore'

/** Resolves with undefined if a new store begins. A directory that is `superseded` has data, which it brings up to date. */
export async function fillEmptyDirectory(
  context: StartContext,
  settings: ArchiveSettings,
  superseded?: Supersedable,
): Promise<RestoreReport | undefined> {
  const { world, options, target } = context
  const { dataDirectory, engine } = options
  const { location } = target
  if (options.onEmptyDirectory === 'guest')
    refuse(
      'not-found',
      `${dataDirectory} is empty, and only a process that has called start() restores it from ${location}, or begins a store`,
      'Start the application first, or check `dataDirectory`.',
    )
  const onProgress = progressReporter(context)
  const files = new TargetFiles(world, target)
  const found = await survey(files)
  const { mark, members } = found
  if (mark.type === 'unmarked')
    refuse(
      'not-found',
      `${dataDirectory} is empty, and ${location} has no archive. If the store has existed, the target is mistyped or not mounted. If it is new, mark the target once: skein backup init ${location}`,
      'Without that mark, a mistyped target would start an empty store in the place of yours.',
    )
  await requireFencing(files)
  if (mark.type !== 'used') return beginStore(context)
  if (members.every(({ images }) => images.length === 0)) throw withoutImage(location)
  const { archive } = soleMember(found) ?? refuseCluster(location)
  await requireAvailable(files, deploymentOf(settings, target))
  const isStandby = superseded !== undefined || (await readLocalState(world, dataDirectory))?.isStandby === true
  const role: ClaimRequest['role'] = !settings.handOver
    ? { type: 'replacement' }
    : isStandby
      ? { type: 'standby', sinceMs: world.clock.monotonicMs() }
      : { type: 'successor' }
  const check = (identity: Identity): void => requireSameServer(identity, options, location)
  return restoreAndClaim({ archive, store: mark.store, dataDirectory, engine, onProgress, role, check, superseded })
}

async function beginStore({ world, options: { dataDirectory }, target }: StartContext): Promise<undefined> {
  await withLock(world, dataDirectory, async () => {
    const content = await contentOf(world, dataDirectory)
    if (content === 'data') return
    if (content === 'half-restored') await removeRestored(world, dataDirectory)
    await new LocalStateFile(world, dataDirectory, { writers: [] }).change({ awaitsTarget: 'new' })
  })
  world.diagnostics.log('info', 'archive-begins', { target: target.location })
  return undefined
}

/** The start would fail for this anyway, but only after it had taken the archive from its writer. */
function requireSameServer({ name, token }: Identity, options: ServerOptions, location: string): void {
  if (name !== options.name)
    refuse(
      'data-mismatch',
      `${location} has the archive of the server ${name}, but this one is configured as ${options.name}`,
      'Give a single server a name that does not change with its machine.',
    )
  if (token !== undefined && token !== (options.clusterToken ?? ''))
    refuse('data-mismatch', `${location} has the archive of a server with another cluster token`, 'Give it that token.')
}

export function describeProgress({ step, done, total }: RestoreProgress): string {
  if (step === 'takeover') return 'waiting for the last server to hand over, or to stay silent'
  if (step === 'standby') return 'another server has the store, and this one stands by in case it ends'
  const what = { image: 'loading the image', log: 'loading the log', objects: 'loading objects' }[step]
  return `${what}, ${Math.floor((100 * done) / Math.max(1, total))}%`
}

/** Reports at once that the target is being read, and then each step. */
function progressReporter({ world, target, onEvent }: StartContext): (progress: RestoreProgress) => void {
  const report = (what: string): void =>
    onEvent({ type: 'restoring', message: `restoring from ${target.location}: ${what}` })
  let last: { readonly step: string; readonly atMs: number; readonly text: string } | undefined
  report('looking for the archive')
  return (progress) => {
    const now = { step: progress.step, atMs: world.clock.monotonicMs(), text: describeProgress(progress) }
    if (last?.step === now.step && (last.text === now.text || now.atMs - last.atMs < PROGRESS_EVERY_MS)) return
    last = now
    report(now.text)
  }
}
