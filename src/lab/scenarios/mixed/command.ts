/**
 * Runs an operator's command as the manual advises: a dry run first, and again after every interruption. It kills the
 * command's process at any step, and checks what every command promises. The checks are named:
 *
 * - `outcome`: after a success the target equals the model, and a refusal is one that the model expects;
 * - `no-harm`: an interrupted or refused run has destroyed nothing that the next one needs;
 * - `idempotent`: a second run changes nothing;
 * - `dry-run`: a dry run writes nothing, and predicts the real run's result;
 * - `terminates`: once all faults have healed, it succeeds or refuses.
 *
 * The workloads' own checkers cover the other two properties: bystanders and live writers.
 */
import type { SkeinError } from '../../../platform/base/index.ts'
import type { Interval } from '../../checkers/index.ts'
import { runProcess, type CommandProcess, type CommandSite, type ProcessExit } from './command-process.ts'
import { isTransient } from './retry.ts'

/** What a check found, without the check's name. */
type Violations = Promise<readonly string[]>

export type Command<Report> = {
  /** The command line, for problems and the timeline. */
  readonly title: string
  /** Calls the function that the CLI calls, and rejects with a `SkeinError` where the CLI would exit with an error. */
  run(process: CommandProcess): Promise<Report>
  dryRun?(process: CommandProcess): Promise<Report>
  /** What a dry run must predict of a report, such as its counts. */
  predicted?(report: Report): string
  /** It only prepares or cleans up, so it does not count as the operator's work. */
  readonly isAuxiliary?: boolean
  /** After a refusal: whether an earlier attempt has done the work. */
  tookEffect?(error: SkeinError, wasInterrupted: boolean): boolean | Promise<boolean>
  /** About how many steps a run has. It is killed at one of them. Default: 3. */
  readonly steps?: number
  /** Whether the operator runs the command again after this error, as after those that faults cause. */
  retries?(error: SkeinError): boolean
  /**
   * Whether the model allows this refusal. `race`: other clients or operators may bring it about or lift it, so that a
   * dry run cannot predict it.
   */
  allows?(error: SkeinError): boolean | 'race'
  /** Describes what only this command changes in its target. Neither a dry run nor a second run may change it. */
  state?(): Promise<string>
  /** Compares the target with the model after a success. `isFirst`: no earlier run may have done part of the work. */
  checkDone?(report: Report, isFirst: boolean): Violations
  /** Checks the target after a run that failed, or was killed and has no error. */
  checkUnharmed?(error: SkeinError | undefined): Violations
}

/**
 * `wasInterrupted`: some run was killed or got no response, so its request may still arrive. `spans`: when its process
 * ran, apart from a dry run and a second run.
 */
export type CommandResult<Report> = { readonly wasInterrupted: boolean; readonly spans: readonly Interval[] } & (
  | { readonly type: 'done'; readonly report: Report }
  | { readonly type: 'refused'; readonly error: SkeinError }
  | { readonly type: 'stuck' }
)

const DRY_RUN_CHANCE = 0.6
const SECOND_RUN_CHANCE = 0.4
const KILL_CHANCE = 0.5
const MAX_KILLS = 3
const DEFAULT_STEPS = 3
/** An operator mostly repeats a command at once, but may also return after the history's retention has passed. */
const PAUSES_MS = { short: [100, 600], long: [4_000, 6_000] } as const
const LONG_PAUSE_CHANCE = 0.4
/** Time limit after the end of all faults. Longer than any command's own. */
const TERMINATION_MS = 300_000

export async function perform<Report>(site: CommandSite, command: Command<Report>): Promise<CommandResult<Report>> {
  const report = (check: string, what: string): void => site.report(`${check}: ${command.title}: ${what}`)
  const forecast = site.draw('dry run') < DRY_RUN_CHANCE ? await dryRun(site, command) : undefined

  const result = await runToEnd(site, command, false)
  const mismatch = forecast && mismatchOf(command, forecast, result)
  if (mismatch !== undefined) report('dry-run', mismatch)
  if (result.type !== 'done') return result
  for (const what of (await command.checkDone?.(result.report, !result.wasInterrupted)) ?? []) report('outcome', what)
  if (site.draw('second run') >= SECOND_RUN_CHANCE) return result

  site.count('secondRuns')
  const before = await command.state?.()
  const second = await runToEnd(site, command, false)
  const after = await command.state?.()
  if (before !== after) report('idempotent', `a second run changed the target: ${differenceOf(before, after)}`)
  return { ...result, wasInterrupted: result.wasInterrupted || second.wasInterrupted }
}

export async function abandon<Report>(
  site: CommandSite,
  command: Command<Report>,
  killAtStep: number,
): Promise<boolean> {
  const endMs = site.stage.simulation.nowMs + TERMINATION_MS
  const run = async (process: CommandProcess): Promise<Report> => command.run(process)
  return (await runProcess(site, { title: command.title, run, killAtStep, endMs })).type === 'done'
}

async function dryRun<Report>(site: CommandSite, command: Command<Report>): Promise<CommandResult<Report> | undefined> {
  if (command.dryRun === undefined) return undefined
  site.count('dryRuns')
  const before = await command.state?.()
  const forecast = await runToEnd(site, command, true)
  const after = await command.state?.()
  if (before !== after) site.report(`dry-run: ${command.title}: it changed the target: ${differenceOf(before, after)}`)
  return forecast
}

/** Compares a dry run with the real one. After an interruption, that reports only the work that was left. */
function mismatchOf<Report>(
  command: Command<Report>,
  forecast: CommandResult<Report>,
  result: CommandResult<Report>,
): string | undefined {
  const isComparable = (one: CommandResult<Report>): boolean =>
    one.type === 'done' || (one.type === 'refused' && command.allows?.(one.error) !== 'race')
  if (result.wasInterrupted || !isComparable(forecast) || !isComparable(result)) return undefined
  const [expected, found] = [forecast, result].map((one) =>
    one.type === 'done'
      ? `success\n${command.predicted?.(one.report) ?? ''}`
      : one.type === 'refused'
        ? one.error.code
        : '',
  )
  return expected === found ? undefined : `the real run differs: ${differenceOf(expected, found)}`
}

/** Names the first line in which two texts differ. */
function differenceOf(before = '', after = ''): string {
  const [old, now] = [before.split('\n'), after.split('\n')]
  let at = 0
  while (at < old.length && old[at] === now[at]) at++
  return `"${old[at] ?? ''}" became "${now[at] ?? ''}"`
}

async function runToEnd<Report>(
  site: CommandSite,
  command: Command<Report>,
  isDryRun: boolean,
): Promise<CommandResult<Report>> {
  const { simulation, workloadEndMs } = site.stage
  const title = isDryRun ? `${command.title} --dry-run` : command.title
  const endMs = Math.max(simulation.nowMs, workloadEndMs) + TERMINATION_MS
  const run = async (process: CommandProcess): Promise<Report> =>
    isDryRun && command.dryRun !== undefined ? command.dryRun(process) : command.run(process)

  const draw = (purpose: string): number => site.draw(isDryRun ? `dry ${purpose}` : purpose)

  const spans: Interval[] = []
  for (let runs = 0; ; runs++) {
    const isKilled = runs < MAX_KILLS && draw('kill') < KILL_CHANCE
    const killAtStep = isKilled ? Math.floor(draw('step') * (command.steps ?? DEFAULT_STEPS)) : undefined
    const fromMs = simulation.nowMs
    const exit: ProcessExit<Report> = await runProcess(site, { title, run, killAtStep, endMs })
    spans.push({ fromMs, toMs: simulation.nowMs })
    const wasInterrupted = runs > 0
    if (exit.type === 'done') return { ...exit, wasInterrupted, spans }

    const error = exit.type === 'failed' ? exit.error : undefined
    if (exit.type === 'killed') site.count('kills')
    const harm = isDryRun ? [] : ((await command.checkUnharmed?.(error)) ?? [])
    for (const what of harm) site.report(`no-harm: ${title}: ${what}`)

    if (error !== undefined && !isTransient(error) && command.retries?.(error) !== true) {
      site.count('refusals')
      const isAllowed = (command.allows?.(error) ?? false) !== false
      if (!isAllowed) site.report(`outcome: ${title}: it is refused without cause: ${error.code}: ${error.message}`)
      return { type: 'refused', error, wasInterrupted, spans }
    }
    if (simulation.nowMs >= endMs) {
      const last = error === undefined ? 'it still runs' : `it still fails: ${error.code}: ${error.message}`
      site.report(`terminates: ${title}: ${TERMINATION_MS} ms after the end of all faults ${last}`)
      return { type: 'stuck', wasInterrupted: true, spans }
    }
    const isLong = !isDryRun && runs === 0 && draw('long pause') < LONG_PAUSE_CHANCE
    const [shortestMs, longestMs] = isLong ? PAUSES_MS.long : PAUSES_MS.short
    await simulation.sleep(shortestMs + draw('pause') * (longestMs - shortestMs))
  }
}
