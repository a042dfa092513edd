/** The hint for when no server responds but their `skein up` supervisor is still running. */
import { commandLine } from '../command-name.ts'
import type { ServerState } from '../../ops/health/index.ts'

export type Process = { readonly name: string; readonly state: ServerState | undefined }

/** Suggests `skein resume` or `skein restart`. Undefined if no server is known to be paused or down. */
export function restartHint(servers: readonly Process[], directory: string | undefined): string | undefined {
  const namesOf = (wanted: ServerState): string =>
    servers.flatMap(({ name, state }) => (state === wanted ? [name] : [])).join(' ')
  const [paused, down] = [namesOf('paused'), namesOf('down')]
  if (paused !== '') return `Resume them with: ${commandLine(`resume ${paused}`, directory)}`
  // Suggest `restart`: a second `skein up` would fail on the directory lock.
  if (down !== '') return `Bring them back with: ${commandLine(`restart ${down}`, directory)}`
  return undefined
}
