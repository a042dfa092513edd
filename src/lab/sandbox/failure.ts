/** The error of a failed simulation: its check, seed and reproduction command. */
import { relative } from 'node:path'
import { isError, messageOf, quote } from '../../platform/base/index.ts'
import type { FaultThatCame } from '../index.ts'

/** A run's failure. `check` is a short stable name, and `why` a human-readable message. */
export type Problem = { readonly check: string; readonly why: string; readonly cause?: unknown }

/** Thrown by `lab.simulate`. If the scenario or a process threw an error, that is the `cause`. */
export class SimulationFailed extends Error {
  override readonly name = 'SimulationFailed'
  readonly seed: number
  /** The name of the check that failed: one of the scenario's own, or `throws`, `ends`, `real-world`. */
  readonly check: string
  /** The faults injected so far, in order. Pass any subset as the `faults` option to replay it. */
  readonly faults: readonly FaultThatCame[]
  /** The shell command that reruns this seed. */
  readonly again: string

  /** `file` is the test file that called `lab.simulate`. */
  constructor(seed: number, { check, why, cause }: Problem, file: string | undefined, run: Ended) {
    const again = commandFor(seed, file)
    const search = run.search === undefined ? [] : [`  ${run.search}`]
    const lines = [`${check}: ${why}`, ...linesOf(run), ...search, `  with seed ${seed}; again, alone: ${again}`]
    super(lines.join('\n'), { cause })
    this.seed = seed
    this.check = check
    this.faults = run.came
    this.again = again
  }
}

type Ended = { readonly simulatedMs: number; readonly came: readonly FaultThatCame[]; readonly search?: string }

/** The message shows only the last faults; the error's `faults` has all. */
const MAX_SHOWN_FAULTS = 10

/** Formats the most recently injected faults for the failure message, one per line. */
function linesOf({ simulatedMs, came }: Ended): string[] {
  if (came.length === 0) return []
  const lines = came.slice(-MAX_SHOWN_FAULTS).map(({ kind, atMs, untilMs = atMs, on }) => {
    const isOver = untilMs <= simulatedMs
    const end = isOver && untilMs > atMs ? ` to ${Math.round(untilMs)}` : ''
    const whom = on.length === 0 ? '' : ` (${on.join(', ')})`
    return `    ${Math.round(atMs)}${end} ms${isOver ? '' : ' and on'}: ${kind}${whom}`
  })
  const before = came.length - lines.length
  return [`  what had broken by then${before === 0 ? '' : `, after ${before} other faults`}:`, ...lines]
}

/** The environment variable that restricts all simulations to one seed. */
export const SEED_VARIABLE = 'SKEIN_SEED'

/** The command that reruns this seed with the same program and arguments. Under vitest it names the test file. */
function commandFor(seed: number, file = ''): string {
  const [, program = '', ...args] = process.argv
  const isVitest = process.env['VITEST'] !== undefined
  const options = optionsToRepeat(process.execArgv, process.env['NODE_TEST_CONTEXT'] !== undefined)
  const command = isVitest
    ? ['npx', 'vitest', 'run', nameOf(file)]
    : ['node', ...options, ...(program === '' ? [] : [nameOf(program)]), ...args]
  return [`${SEED_VARIABLE}=${seed}`, ...command.map(quote)].join(' ')
}

/** The Node.js options that affect which code runs. */
const DECIDING = /^--(?:import|require|loader|conditions|env-file|enable-source-maps|experimental-)/

/**
 * Selects the Node.js options for the rerun command. Since Node.js 25 the test runner passes every default option,
 * which is unreadable.
 */
export function optionsToRepeat(given: readonly string[], isOfTestRunner: boolean): readonly string[] {
  const options = given.filter((option) => !option.startsWith('--test'))
  if (!isOfTestRunner) return options
  const isValue = (option: string, i: number): boolean => !option.startsWith('-') && DECIDING.test(options[i - 1] ?? '')
  return options.filter((option, i) => DECIDING.test(option) || isValue(option, i))
}

function nameOf(file: string): string {
  return relative(process.cwd(), file)
}

/** Returns the file of the code that called `from`. */
export function fileOfCaller(from: (...args: never[]) => unknown): string | undefined {
  const place = { stack: '' }
  Error.captureStackTrace(place, from)
  return /^ *at (?:.*\()?(?:file:\/\/)?(\/.*?):\d+:\d+\)?$/m.exec(place.stack)?.[1]
}

/**
 * Returns an error's message together with its cause's, because a failed `fetch` gives the reason only in the cause.
 */
export function messageWithCause(thrown: unknown): string {
  const cause = isError(thrown) ? thrown.cause : undefined
  return isError(cause) ? `${messageOf(thrown)} (${messageOf(cause)})` : messageOf(thrown)
}
