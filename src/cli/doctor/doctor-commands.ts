/** Gives the health checks what they need to phrase fixes: the command's name and the endpoints that were probed. */
import type { Commands } from '../../ops/health/index.ts'
import { howToReach, describeEndpoints, tlsHint } from '../client-session.ts'
import type { Endpoints } from '../endpoints.ts'
import { commandLine, commandName } from '../command-name.ts'

/** `connection` has the options that reached the cluster. A local cluster needs only its directory. */
export function commandsFor(endpoints: Endpoints, speaksTls: boolean, connection = ''): Commands {
  return {
    name: commandName(),
    line: (words) =>
      endpoints.directory === undefined ? commandLine(words) + connection : commandLine(words, endpoints.directory),
    place: describeEndpoints(endpoints),
    howToReach: (problems) =>
      problems.map((problem) => tlsHint(problem, speaksTls)).find((hint) => hint !== undefined) ??
      howToReach(endpoints),
  }
}
