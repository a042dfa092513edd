/**
 * Runs a workload in windows. Each has keys of its own, is checked when it closes, and is then deleted. So the amount of
 * data stays constant, and no checker needs more than a minute of history. The clients last for the whole run;
 * `client-churn.ts` adds short-lived ones.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../../src/client/index.ts'
import { drawsOf } from '../../../src/lab/index.ts'
import type { Timeline } from '../../../src/lab/real/recorder.ts'
import { APPLICATION_USER } from '../../../src/lab/scenarios/mixed/users.ts'
import { isUnknownOutcome, type OperationContext } from '../../../src/lab/scenarios/scenario-template.ts'
import type { Signer } from '../../../src/objects/s3/index.ts'
import { SkeinError } from '../../../src/platform/base/index.ts'
import { retry, type SoakCluster } from './cluster.ts'
import type { Case } from './coverage.ts'

export const WINDOW_MS = 60_000
/** The end of the run shortens the last window, whose checker still needs a history. */
const MIN_WINDOW_MS = 10_000
const UPGRADE_POLL_MS = 1_000
const DRAWS_PER_OPERATION = 32
const MAX_PROBLEMS_PER_WINDOW = 5
export const NEVER_CAUSED_BY_FAULTS: readonly string[] = [
  'invalid-request',
  'permission-denied',
  'protocol-error',
  'space-kind',
]

export type Tally = { windows: number; ok: number; readonly errors: Map<string, number> }

/** What all parts of a run share. */
export type Soak = {
  readonly cluster: SoakCluster
  readonly root: Client
  readonly signer: Signer
  readonly rootSigner: Signer
  readonly seed: number
  readonly out: string
  readonly timeline: Timeline
  readonly tallies: Map<string, Tally>
  /** Aborted when the load is to stop. */
  readonly ending: AbortSignal
  /** Whether `skein upgrade finish` has succeeded. */
  isUpgraded: boolean
  reached(name: Case, times?: number): void
  log(line: string): void
  /** Fails the run, which continues. */
  fail(problem: string): void
}

export type WindowContext = {
  readonly soak: Soak
  readonly index: number
  /** The prefix of the window's keys. Those of a workload's earlier windows sort from `firstScope` up to it. */
  readonly scope: string
  readonly firstScope: string
  /** For everything but the workload's operations. */
  readonly client: Client
}

export type Window = {
  /** Performs one operation as the client with this index. */
  act(turn: OperationContext, client: number): Promise<void>
  /** Reads the final state and returns the violations. Faults go on, so it is repeated after a client error. */
  check(): Promise<readonly string[]>
  /** The history, which is saved if the check fails. */
  history(): string
  /** Deletes the data of this window, and whatever a delayed request has since written into earlier ones. */
  clear(): Promise<unknown>
}

export type SoakWorkload = {
  readonly name: string
  readonly clients: number
  /** The mean pause between a client's operations. */
  readonly pauseMs: number
  /** Whether client `i` talks only to server `i`. */
  readonly isPinned?: true
  /** Whether it starts only after the upgrade. */
  readonly needsUpgrade?: true
  open(context: WindowContext): Window | Promise<Window>
}

/** Resolves once the soak is ending. The last window's data stays, for the final backup. */
export async function runWindows(soak: Soak, workload: SoakWorkload): Promise<void> {
  const { name } = workload
  if (workload.needsUpgrade) while (!soak.isUpgraded && !soak.ending.aborted) await pause(UPGRADE_POLL_MS)
  const tally: Tally = { windows: 0, ok: 0, errors: new Map() }
  soak.tallies.set(name, tally)
  const scopeOf = (index: number): string => `${name}.${String(index).padStart(6, '0')}.`
  const client = soak.cluster.connect(APPLICATION_USER)
  const actors = Array.from({ length: workload.clients }, (_, i) =>
    soak.cluster.connect(APPLICATION_USER, workload.isPinned && i),
  )
  for (let index = 0; !soak.ending.aborted; index++) {
    const context = { soak, index, scope: scopeOf(index), firstScope: scopeOf(0), client }
    try {
      await runWindow(context, workload, actors, tally)
    } catch (error) {
      soak.fail(`${name}, window ${index}: ${error instanceof SkeinError ? error.message : (error as Error).stack}`)
      await pause(WINDOW_MS, undefined, { signal: soak.ending }).catch(() => undefined)
    }
  }
  for (const one of [client, ...actors]) one.close()
  const failed = [...tally.errors.values()].reduce((sum, count) => sum + count, 0)
  for (const [code, count] of tally.errors)
    if (NEVER_CAUSED_BY_FAULTS.includes(code)) soak.fail(`${name}: ${count} operations failed with ${code}`)
  if (tally.ok <= failed) soak.fail(`${name}: ${failed} operations failed, and only ${tally.ok} succeeded`)
}

async function runWindow(
  context: WindowContext,
  workload: SoakWorkload,
  actors: readonly Client[],
  tally: Tally,
): Promise<void> {
  const { soak, index } = context
  const window = await retry(async () => workload.open(context))
  const startMs = performance.now()
  const isOpen = (): boolean => performance.now() - startMs < (soak.ending.aborted ? MIN_WINDOW_MS : WINDOW_MS)
  const work = async (client: Client, i: number): Promise<void> => {
    const draws = drawsOf(soak.seed, context.scope, String(i))
    for (let number = 1; isOpen(); number++) {
      const fraction = (item: number): number => draws.fraction(number * DRAWS_PER_OPERATION + item)
      await pause(2 * workload.pauseMs * fraction(DRAWS_PER_OPERATION - 1))
      const turn: OperationContext = {
        client,
        id: `client${i}-${number}`,
        number,
        fraction,
        integer: (item, below) => Math.floor(fraction(item) * below),
        sleep: pause,
        wallMs: Date.now,
        passedMs: () => performance.now(),
        aheadMs: () => 0,
      }
      await measure(soak, tally, async () => window.act(turn, i))
    }
  }
  await Promise.all(actors.map(work))
  const problems = await retry(async () => window.check())
  tally.windows++
  for (const problem of problems.slice(0, MAX_PROBLEMS_PER_WINDOW))
    soak.fail(`${workload.name}, window ${index}: ${problem}`)
  if (problems.length > 0) writeFileSync(join(soak.out, `${context.scope}history`), window.history())
  if (!soak.ending.aborted) await retry(async () => window.clear())
}

async function measure({ timeline }: Soak, tally: Tally, operation: () => Promise<void>): Promise<void> {
  const startMs = timeline.nowMs()
  try {
    await operation()
    tally.ok++
    timeline.record('ok', startMs)
  } catch (error) {
    if (!(error instanceof SkeinError) || error.code === 'internal') throw error
    tally.errors.set(error.code, (tally.errors.get(error.code) ?? 0) + 1)
    timeline.record(isUnknownOutcome(error) ? 'info' : 'fail', startMs)
  }
}
