/** `skein drain SERVER` moves all replicas off a server, for example before it is decommissioned. */
import type { Client, SpaceInfo } from '../../client/index.ts'
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { findMember } from './member.ts'
import { followUp } from '../follow-up.ts'
import { commandName } from '../command-name.ts'
import { flag, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { underReplicationWarning, explainStall } from './stuck-drain.ts'
import type { World } from '../../platform/world/index.ts'
import { drainServer } from '../../ops/members/index.ts'

export const DRAIN_OPTIONS: OptionSpecs = {
  undo: flag('allow replicas on the server again'),
  ...CLIENT_OPTIONS,
}

export async function drain(parsed: Parsed, output: Output): Promise<number> {
  const [word, ...extra] = parsed.positionals
  if (extra.length > 0) usage(`usage: ${commandName()} drain [SERVER] [--undo]`)
  if (word === undefined && parsed.flag('undo')) usage('--undo needs the name of a drained server')
  return withClient(parsed, async (client, { world }) => {
    if (word === undefined) {
      const { drained } = await client.spaces.drain()
      if (output.json) output.object({ drained })
      else output.print(drained.map(({ name }) => name).join(', ') || 'No server is drained.')
      return EXIT.ok
    }
    const { id, name } = await findMember(client, word)
    if (parsed.flag('undo')) {
      await client.spaces.drain(id, { undo: true })
      if (output.json) output.object({ event: 'undrained', server: name })
      else output.print(`${name} can hold replicas again.`)
      return EXIT.ok
    }
    const { isAway, isMember, spaces } = await waitUntilEmpty(world, client, { id, name }, output)
    const warning = await underReplicationWarning(client, spaces)
    if (warning !== undefined) output.progress(warning)
    if (output.json) output.object({ event: 'drained', server: name, isAway })
    else output.print(isAway ? drainedWhileDownMessage(name) : drainedMessage(parsed, name, isMember))
    return EXIT.ok
  })
}

const drainedMessage = (parsed: Parsed, name: string, isMember: boolean): string =>
  isMember
    ? `${name} has no replicas, and gets none until you run ${followUp(parsed, ['drain', name, '--undo'])} ; it is still a member.`
    : `${name} has no replicas, and is no longer a member.`

const drainedWhileDownMessage = (name: string): string =>
  `All replicas are on other servers, but ${name} is unreachable. It may hold unreplicated writes to available spaces: let it reach the others before you delete its data.`

type DrainOutcome = { readonly isAway: boolean; readonly isMember: boolean; readonly spaces: readonly SpaceInfo[] }

/** Resolves once the server has no replicas. Rejects if the drain is cancelled, or no server may take them. */
async function waitUntilEmpty(
  world: Pick<World, 'clock'>,
  client: Client,
  { id, name }: { readonly id: bigint; readonly name: string },
  output: Output,
): Promise<DrainOutcome> {
  let reason = ''
  const result = await drainServer(world, client, id, {
    onProgress: ({ left: remaining }) => output.progress(describeRemaining(name, remaining)),
    async onStall(progress) {
      const why = await explainStall(client, name, progress)
      if (why !== reason) output.progress(why)
      reason = why
    },
  })
  if (result.type === 'drained') return result
  const stillRemaining = describeRemaining(name, result.left)
  if (result.type === 'undone') refuse('drain-undone', `the drain of ${name} was undone, and ${stillRemaining}`)
  return refuse(
    'config-change-refused',
    `${stillRemaining}. No other server may take them, so ${name} keeps them, and stays drained`,
    `Add a server, or let one hold replicas again: ${commandName()} drain SERVER --undo`,
  )
}

function describeRemaining(name: string, remaining: readonly SpaceInfo[]): string {
  const first = remaining.slice(0, 5).map((space) => space.name)
  const namesText = `${first.join(', ')}${remaining.length > 5 ? ', …' : ''}`
  return `${remaining.length} ${remaining.length === 1 ? 'replica is' : 'replicas are'} still on ${name}: ${namesText}`
}
