/** Saves each failed simulation of `skein lab run` as a reproducer file, which `skein lab replay` can rerun. */
import { SkeinError, quote } from '../../platform/base/index.ts'
import { scenarioOf } from '../../lab/index.ts'
import { buildOf } from './build-id.ts'
import type { FailedSeed } from './lab-campaign.ts'
import { commandName } from '../command-name.ts'
import type { Output } from '../output.ts'
import { saveReproducer } from './reproducer-file.ts'

export const DEFAULT_OUT = './skein-failures'

/**
 * Returns a function that saves a failure's reproducer once and returns its replay command. If the write fails, it
 * prints the error and returns a command with the seed instead.
 */
export function createReproducerWriter(
  output: Pick<Output, 'progress'>,
  directory: string = DEFAULT_OUT,
  /** The build id (version and code hash) to record in the reproducers. Defaults to that of the running code. */
  buildId?: string,
): (failed: FailedSeed) => string {
  const commands = new Map<FailedSeed, string>()
  let build = buildId
  const save = ({ scenario, seed, problems, traceHash }: FailedSeed): string => {
    const bySeed = `${commandName()} lab run --scenario ${scenario} --seed ${seed} --seeds 1`
    const given = scenarioOf(scenario)?.draw(seed)
    if (given === undefined) return bySeed
    build ??= buildOf()
    try {
      const path = saveReproducer({ build, scenario, given, problem: problems[0] ?? '', traceHash }, directory)
      return `${commandName()} lab replay ${quote(path)}`
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      output.progress(error.message)
      return bySeed
    }
  }
  return (failed) => {
    const command = commands.get(failed) ?? save(failed)
    commands.set(failed, command)
    return command
  }
}
