/** `skein kill | pause | resume | restart`, for servers that `skein up` runs on this machine. */
import { fetchStatuses } from '../cluster/wait-for-leader.ts'
import { leaderAmong } from '../../ops/health/index.ts'
import { withWorld } from '../client-session.ts'
import type { ControlResponse, ControlCommand, ServerView } from '../../ops/node/supervisor/index.ts'
import { sendControlRequest } from '../../ops/node/supervisor/index.ts'
import { DATA_OPTION, dataDirectory } from '../endpoints.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine, commandName } from '../command-name.ts'
import { asOwner } from './root-auth.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const CONTROL_OPTIONS: OptionSpecs = DATA_OPTION

export async function controlServers(
  command: Exclude<ControlCommand, 'list'>,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const directory = dataDirectory(parsed)
  if (parsed.positionals.length === 0)
    usage(`usage: ${commandName()} ${command} SERVER…, for instance: ${commandName()} ${command} S3`)
  let response: ControlResponse = await sendControlRequest(directory, { command: 'list' })
  for (const word of parsed.positionals) {
    const name = word.toLowerCase() === 'leader' ? await nameOfLeader(response.servers, directory) : word
    response = await sendControlRequest(directory, { command, server: name })
    const server = response.servers.find((candidate) => candidate.name.toLowerCase() === name.toLowerCase())
    if (server === undefined) continue
    if (output.json) output.object({ event: command, ...server })
    else output.print(resultMessage(command, server, directory))
  }
  return EXIT.ok
}

async function nameOfLeader(servers: readonly ServerView[], directory: string): Promise<string> {
  const addresses = servers.map((server) => server.address)
  return withWorld(async (connectAnonymously) => {
    const connect = await asOwner(connectAnonymously, directory)
    const leaderIndex = leaderAmong(await fetchStatuses(connect({ endpoints: addresses }), addresses))
    return leaderIndex === undefined
      ? refuse('no-leader', 'cannot tell which server leads: the cluster has no leader at the moment')
      : (servers[leaderIndex] as ServerView).name
  })
}

function resultMessage(command: Exclude<ControlCommand, 'list'>, server: ServerView, directory: string): string {
  const suggest = (next: string): string => commandLine(`${next} ${server.name}`, directory)
  switch (command) {
    case 'kill':
      return `${server.name} was killed. Bring it back with: ${suggest('restart')}`
    case 'pause':
      return `${server.name} is paused: it keeps its connections and answers nothing. Resume it with: ${suggest('resume')}`
    case 'resume':
      return `${server.name} is resumed.`
    case 'restart':
      return `${server.name} serves again at ${server.address} as process ${server.pid}.`
    default:
      return command satisfies never
  }
}
