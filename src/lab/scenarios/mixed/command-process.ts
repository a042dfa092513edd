/** One run of an operator's command, in a simulated process that may be killed between or during its steps. */
import { type Client, type ClientOptions, connectClient } from '../../../client/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Stage } from '../../run-case.ts'

/** The operator that runs a command. */
export type CommandSite = {
  readonly stage: Stage
  /** The name of its process. */
  readonly name: string
  readonly draw: (purpose: string) => number
  readonly report: (problem: string) => void
  readonly count: (name: string) => void
}

/** A command must wait only through these, so that nothing of it continues once it is killed. */
export interface CommandProcess {
  /** The operator's machine. Its disk outlives the process. */
  readonly world: World
  /** A client of the cluster, as root. Each of its calls is a step. */
  readonly client: Client
  /** The options of `client`, for other clients whose calls are to be steps too. */
  readonly options: ClientOptions
  /** Notes a completed step that is no call of a client, such as a write to a file. */
  readonly step: (text: string) => void
}

export type ProcessExit<Report> =
  | { readonly type: 'done'; readonly report: Report }
  | { readonly type: 'failed'; readonly error: SkeinError }
  | { readonly type: 'killed' }

type Launch<Report> = {
  readonly title: string
  readonly run: (process: CommandProcess) => Promise<Report>
  /** The process is killed shortly after it has completed this many steps. */
  readonly killAtStep: number | undefined
  /** It is killed at this time at the latest. */
  readonly endMs: number
}

const TIMEOUT_MS = 5_000
/** About the duration of a write, so that a kill finds the next request unsent, in flight or applied. */
const MAX_KILL_DELAY_MS = 2

export async function runProcess<Report>(
  { stage: { simulation, cluster }, name, draw }: CommandSite,
  { title, run, killAtStep, endMs }: Launch<Report>,
): Promise<ProcessExit<Report>> {
  const { onlooker } = simulation
  const process = simulation.process(name)
  const startMs = simulation.nowMs
  const killDelayMs = draw('kill delay') ** 2 * MAX_KILL_DELAY_MS
  let steps = 0

  const exit = await new Promise<ProcessExit<Report>>((resolve, reject) => {
    const killAt = (atMs: number): void => simulation.at(atMs, () => resolve({ type: 'killed' }))
    const step = (text: string, durationMs = 0, isOk = true): void => {
      onlooker?.step({ process: name, text, isOk, fromMs: simulation.nowMs - durationMs })
      if (++steps === killAtStep) killAt(simulation.nowMs + killDelayMs)
    }
    const options: ClientOptions = {
      ...cluster.access,
      endpoints: cluster.endpoints,
      timeoutMs: TIMEOUT_MS,
      onCall: ({ method, durationMs, error }) =>
        step(`${method} → ${error?.code ?? 'ok'}`, durationMs, error === undefined),
    }
    killAt(killAtStep === 0 ? startMs + killDelayMs : Math.max(startMs, endMs))
    const { world } = process
    run({ world, client: connectClient(world, options), options, step }).then(
      (report) => resolve({ type: 'done', report }),
      (error: unknown) => (error instanceof SkeinError ? resolve({ type: 'failed', error }) : reject(error)),
    )
  })

  // A command that exits ends its process too: its leases are no longer renewed.
  process.crash({ keepWrites: true, silent: false })
  process.restart()
  if (exit.type === 'killed') onlooker?.fault({ kind: 'kill', params: { command: title, steps } }, [name])()
  const result = exit.type === 'failed' ? `${exit.error.code}: ${exit.error.message}` : exit.type
  onlooker?.step({
    process: name,
    isCommand: true,
    text: `skein ${title} → ${result}`,
    isOk: exit.type === 'done',
    fromMs: startMs,
  })
  return exit
}
