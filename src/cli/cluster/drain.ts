/** `skein member drain` moves all replicas off a server, for example before it is decommissioned. */
import type { Client, SpaceInfo } from '../../client/index.ts'
import type { CommandSession } from '../client-session.ts'
import { refuse } from '../exit.ts'
import { followUp } from '../follow-up.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { underReplicationWarning, explainStall } from './stuck-drain.ts'
import type { World } from '../../platform/world/index.ts'
import { drainServer } from '../../ops/members/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'

export type MemberContext = {
  readonly client: Client
  readonly session: CommandSession
  readonly output: Output
  readonly parsed: Parsed
}

export async function listDrained({ client, output }: MemberContext): Promise<void> {
  const { drained } = await client.spaces.drain()
  if (output.json) output.object({ drained })
  else output.print(drained.map(({ name }) => name).join(', ') || 'No server is drained.')
}

export async function drain({ client, session, output, parsed }: MemberContext, { id, name }: Member): Promise<void> {
  const { isAway, isMember, spaces } = await waitUntilEmpty(session.world, client, { id, name }, output)
  const warning = await underReplicationWarning(client, spaces)
  if (warning !== undefined) output.progress(warning)
  if (output.json) output.object({ event: 'drained', server: name, isAway })
  else output.print(isAway ? drainedWhileDownMessage(name) : drainedMessage(parsed, name, isMember))
}

export async function undrain({ client, output }: MemberContext, { id, name }: Member): Promise<void> {
  await client.spaces.drain(id, { undo: true })
  if (output.json) output.object({ event: 'undrained', server: name })
  else output.print(`${name} can hold replicas again.`)
}

const drainedMessage = (parsed: Parsed, name: string, isMember: boolean): string =>
  isMember
    ? `${name} has no replicas, and gets none until you run ${followUp(parsed, ['member', 'undrain', name])} ; it is still a member.`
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
    `Add a server, or let one hold replicas again: ${commandName()} member undrain SERVER`,
  )
}

function describeRemaining(name: string, remaining: readonly SpaceInfo[]): string {
  const first = remaining.slice(0, 5).map((space) => space.name)
  const namesText = `${first.join(', ')}${remaining.length > 5 ? ', …' : ''}`
  return `${remaining.length} ${remaining.length === 1 ? 'replica is' : 'replicas are'} still on ${name}: ${namesText}`
}
