/** `skein queue resume --restored`: lifts the pauses of `skein restore`. */
import { count } from '../../ops/health/index.ts'
import { resumeRestoredQueues, strongSpaceNames } from '../../ops/restore/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { withClient } from '../client-session.ts'
import { EXIT, exitCodeOf } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

/** A space that fails does not keep the others paused. */
export async function resumeRestored(parsed: Parsed, output: Output): Promise<number> {
  return withClient(parsed, async (client) => {
    const only = parsed.text('space')
    const resumed: { readonly space: string; readonly queue: string }[] = []
    const failed: string[] = []
    let exitCode: number = EXIT.ok
    for (const space of only === undefined ? await strongSpaceNames(client) : [only]) {
      try {
        for await (const queue of resumeRestoredQueues(client, space)) {
          resumed.push({ space, queue })
          if (!output.json) output.print(`resumed ${JSON.stringify(queue)} in ${space}`)
        }
      } catch (error) {
        if (!(error instanceof SkeinError) || only !== undefined) throw error
        output.progress(`skein: queues of ${space} may still be paused: ${error.message}`)
        failed.push(space)
        exitCode = exitCodeOf(error)
      }
    }
    if (output.json) output.object({ resumed, failed })
    else output.print(`${count(resumed.length, 'queue')} resumed`)
    return exitCode
  })
}
