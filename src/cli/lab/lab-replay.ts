/** `skein lab replay` reruns a recorded simulation, and reports whether its event trace is identical. */
import { checkOf, type Reproducer } from '../../lab/index.ts'
import { buildOf } from './build-id.ts'
import { EXIT, usage } from '../exit.ts'
import { rerun } from './rerun.ts'
import type { Result } from './lab-thread.ts'
import { commandName } from '../command-name.ts'
import { flag, type OptionSpecs, type Parsed } from '../options.ts'
import { paint, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { readRun } from './reproducer-file.ts'

export const LAB_REPLAY_OPTIONS: OptionSpecs = {
  anyway: flag('accept a run recorded by another build, which may replay differently'),
}

const SHOWN_PROBLEMS = 10

/**
 * Exits with 1 if the replayed simulation violates any invariant, and with 0 otherwise, as `git bisect run` expects.
 */
export async function labReplay(parsed: Parsed, output: Output): Promise<number> {
  const [, path, ...rest] = parsed.positionals
  if (path === undefined || rest.length > 0)
    usage(`usage: ${commandName()} lab replay FILE [--anyway] [--duration DURATION]`)
  const build = buildOf()
  const recorded = readRun(path, build, parsed.flag('anyway'))
  const check = checkOf(recorded.problem)
  // A determinism failure shows only if the simulation is run twice and the traces are compared.
  const result = await rerun(recorded, { verify: check === 'deterministic' }, parsed, output)
  const { problems } = result
  const passed = recorded.problem === ''
  const failsSameCheck = !passed && problems.some((problem) => checkOf(problem) === check)
  if (output.json) {
    const sameTrace = result.traceHash !== undefined && result.traceHash === recorded.traceHash
    const outcome = { failed: problems.length > 0, sameCheck: failsSameCheck, sameTrace, edited: recorded.isEdited }
    output.object({ file: path, ...outcome, ...result.run, problems })
    return problems.length > 0 ? EXIT.refused : EXIT.ok
  }
  const [colour, verdict] = failsSameCheck
    ? (['red', `fails again by ${check}`] as const)
    : problems.length > 0
      ? (['red', passed ? 'fails, but was recorded as passing' : `fails, but not by ${check} as recorded`] as const)
      : passed
        ? (['green', 'does not fail, as recorded'] as const)
        : (['green', `no longer fails; the recorded problem was: ${inOneLine(recorded.problem)}`] as const)
  output.print(paint(output, colour, verdict))
  for (const problem of problems.slice(0, SHOWN_PROBLEMS)) output.print(`  ${problem}`)
  if (problems.length > SHOWN_PROBLEMS) output.print(`  and ${problems.length - SHOWN_PROBLEMS} more`)
  for (const line of describeTrace(result, recorded, recorded.build === build)) output.print(`  ${line}`)
  return problems.length > 0 ? EXIT.refused : EXIT.ok
}

function describeTrace({ run }: Result, recorded: Reproducer, isSameBuild: boolean): readonly string[] {
  const runName = `${recorded.scenario}, seed ${recorded.given.seed}`
  if (run === undefined) return [`${runName}: the run did not finish, and left no trace`]
  const { traceHash, events, simulatedMs } = run
  return [
    `${runName}: ${events} events in ${Math.round(simulatedMs)} ms`,
    `trace ${traceHash}, ${comparison(traceHash, recorded, isSameBuild)}`,
  ]
}

function comparison(traceHash: string, { traceHash: before, isEdited }: Reproducer, isSameBuild: boolean): string {
  if (traceHash === before) return 'as recorded: the run was exactly the same'
  if (before === undefined) return 'but none was recorded, because the recorded run did not finish'
  const recorded = `but ${inOneLine(before)} was recorded`
  if (isEdited === true) return `${recorded}, because the file was edited since then`
  if (!isSameBuild) return `${recorded} by another build`
  const unless = isEdited === undefined ? 'unless the file was edited, ' : ''
  return `${recorded} by the same build: ${unless}this is a bug of the simulator`
}
