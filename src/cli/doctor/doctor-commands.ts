/** Lets the health checks of `skein doctor` suggest command lines that address the examined cluster. */
import type { Commands } from '../../ops/health/index.ts'
import { howToReach, describeEndpoints, tlsHint } from '../client-session.ts'
import type { Endpoints } from '../endpoints.ts'
import { commandLine, commandName } from '../command-name.ts'

/**
 * `connection` holds the connection options to append to each suggested command. A local cluster needs only its
 * directory.
 */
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
