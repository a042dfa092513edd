/** Keeps each failure of a campaign as a file that runs it again. */
import { SkeinError, quote } from '../../platform/base/index.ts'
import { scenarioOf } from '../../lab/index.ts'
import { buildOf } from './build.ts'
import type { FailedSeed } from './lab-campaign.ts'
import { commandName } from '../name.ts'
import type { Output } from '../output.ts'
import { keepRun } from './run-file.ts'

export const DEFAULT_OUT = './skein-failures'

/**
 * Returns a function that writes a failure to a file of its own, once, and returns the command that runs it again. If
 * the file cannot be written, the user is told why, the command names the seed instead, and the campaign goes on.
 */
export function createKeeper(
  output: Pick<Output, 'progress'>,
  directory: string = DEFAULT_OUT,
  /** The build that ran. If left out, it is this one. */
  ran?: string,
): (failed: FailedSeed) => string {
  const kept = new Map<FailedSeed, string>()
  let build = ran
  const keep = ({ scenario, seed, problems, traceHash }: FailedSeed): string => {
    const bySeed = `${commandName()} lab run --scenario ${scenario} --seed ${seed} --seeds 1`
    const given = scenarioOf(scenario)?.draw(seed)
    if (given === undefined) return bySeed
    build ??= buildOf()
    try {
      const path = keepRun({ build, scenario, given, problem: problems[0] ?? '', traceHash }, directory)
      return `${commandName()} lab replay ${quote(path)}`
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      output.progress(error.message)
      return bySeed
    }
  }
  return (failed) => {
    const command = kept.get(failed) ?? keep(failed)
    kept.set(failed, command)
    return command
  }
}
