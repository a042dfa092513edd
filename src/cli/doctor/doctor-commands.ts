/** Gives the health checks what they need to phrase fixes: the command's name and the endpoints that were probed. */
import { quote } from '../../platform/base/index.ts'
import type { Commands } from '../../ops/health/index.ts'
import { howToReach, describeEndpoints, tlsHint } from '../client-session.ts'
import type { Endpoints } from '../endpoints.ts'
import { commandLine, commandName } from '../command-name.ts'

export function commandsFor(endpoints: Endpoints, speaksTls: boolean): Commands {
  return {
    name: commandName(),
    // Without --endpoints the command would go to the cluster in ./skein-data.
    line: (words) =>
      endpoints.from === 'option' && endpoints.directory === undefined
        ? commandLine(`${words} --endpoints ${quote(endpoints.addresses.join(','))}`)
        : commandLine(words, endpoints.directory),
    place: describeEndpoints(endpoints),
    howToReach: (problems) =>
      problems.map((problem) => tlsHint(problem, speaksTls)).find((hint) => hint !== undefined) ??
      howToReach(endpoints),
  }
}
