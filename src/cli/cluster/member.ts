/** `skein member` changes the members of a running cluster. For a new member, it prints the command that starts it. */
import { resolve } from 'node:path'
import { quote } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { addressOfUrl, isLoopback } from '../../platform/world/index.ts'
import { countReplicasOn } from '../../ops/health/index.ts'
import { removeMember, declareLostForRemoval, replaceLostMember } from '../../ops/members/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import { followUp } from '../follow-up.ts'
import { flag, type Parsed } from '../options.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'
import { table, type Column, type Row } from '../table.ts'
import { drain, listDrained, type MemberContext, undrain } from './drain.ts'
import { findMember, memberName } from './member-lookup.ts'

const connected =
  (act: (context: MemberContext, words: readonly string[]) => Promise<void>): Verb['run'] =>
  async (words, parsed, output) =>
    withClient(parsed, async (client, session) => {
      await act({ client, session, output, parsed }, words)
      return EXIT.ok
    })

const DISK_LOST = { 'disk-lost': flag('declare the old server’s disk permanently lost') } as const
const PRINTS_COMMAND = 'Prints the command that starts the new server. It becomes a voter once it has caught up.'

export const MEMBER_COMMAND: Command = noun({
  name: 'member',
  group: 'cluster',
  summary: 'list, add, replace, drain, remove, promote or update cluster members',
  details: ['SERVER is a name, an id or an address. A change that would put the quorum at risk is rejected.'],
  options: CLIENT_OPTIONS,
  examples: ['member list', 'member add S4 10.0.0.4:7701', 'member replace S3 S6 10.0.0.6:7701'],
  verbs: [
    {
      name: 'list',
      summary: 'list the members, with their roles and addresses',
      usage: '[--drained]',
      options: { drained: flag('only the names of the drained servers') },
      run: connected(async (context) =>
        context.parsed.flag('drained') ? listDrained(context) : list(context.client, context.output),
      ),
    },
    {
      name: 'add',
      summary: 'add a server',
      usage: '[NAME] HOST:PORT [--learner]',
      options: { learner: flag('join as a learner, which replicates but does not vote until it is promoted') },
      details: [PRINTS_COMMAND],
      examples: ['add S4 10.0.0.4:7701'],
      run: connected(async (context, words) =>
        add(context, words.at(-2), words.at(-1) ?? '', undefined, context.parsed.flag('learner')),
      ),
    },
    {
      name: 'replace',
      summary: 'swap a dead server for a new one, in one step',
      usage: 'SERVER [NAME] HOST:PORT [--disk-lost]',
      options: DISK_LOST,
      details: [
        'It uses joint consensus, so the change never needs more live servers than before. Prefer it to remove and add.',
        PRINTS_COMMAND,
      ],
      examples: ['replace S3 S6 10.0.0.6:7701'],
      run: connected(async (context, [server = '', ...words]) => {
        const replaced = await findMember(context.client, server)
        await add(context, words.at(-2) ?? replaced.name, words.at(-1) ?? '', replaced, false)
      }),
    },
    {
      name: 'drain',
      summary: 'move all replicas off a server, which stays a member',
      usage: 'SERVER',
      details: [
        'Waits until the server has no replicas. It gets no new ones until member undrain. If you stop waiting, the drain continues.',
        'Exits with 1 if the drain is undone meanwhile.',
      ],
      examples: ['drain S3'],
      run: connected(async (context, [server = '']) => drain(context, await findMember(context.client, server))),
    },
    {
      name: 'undrain',
      summary: 'let a drained server hold replicas again',
      usage: 'SERVER',
      examples: ['undrain S3'],
      run: connected(async (context, [server = '']) => undrain(context, await findMember(context.client, server))),
    },
    {
      name: 'remove',
      summary: 'drain a server, and remove it from the cluster',
      usage: 'SERVER [--disk-lost]',
      options: DISK_LOST,
      examples: ['remove S3'],
      run: connected(remove),
    },
    { name: 'promote', summary: 'make a learner a voter', usage: 'SERVER', run: connected(promote) },
    {
      name: 'release',
      summary: 'let a new server become ready although replicas are missing',
      usage: 'SERVER',
      details: [
        'A deploy then continues, and may discard the last replica of the data that the server’s /readyz names. This cannot be undone.',
      ],
      examples: ['release S3'],
      run: connected(release),
    },
    {
      name: 'update',
      summary: 'change a server’s address',
      usage: 'SERVER HOST:PORT',
      examples: ['update S2 10.0.0.22:7701'],
      run: connected(update),
    },
    {
      name: 'voters',
      summary: 'set how many servers vote',
      usage: 'N',
      details: ['The leader promotes data servers, or makes voters learners, until that many vote.'],
      examples: ['voters 7'],
      run: connected(async (context, [count = '']) => {
        if (!/^\d{1,9}$/.test(count)) usage(`usage: ${commandName()} member voters N`)
        await setVoters(context, Number(count))
      }),
    },
  ],
})

async function remove(
  { client, session, output, parsed }: MemberContext,
  [server = '']: readonly string[],
): Promise<void> {
  const member = await findMember(client, server)
  if (parsed.flag('disk-lost')) await declareLostForRemoval(client, member.id, warnEmptied(output, member))
  const { members } = await removeMember(session.world, client, member.id, ({ message }) => output.progress(message))
  if (output.json) output.object({ event: 'removed', member: memberJson(member), members: members.map(memberJson) })
  else
    output.print(
      parsed.flag('disk-lost')
        ? `${memberName(member)} is no longer a member. If its disk turns up, it may hold data that no other server has.`
        : `${memberName(member)} is no longer a member. Its server stops by itself, and you can delete its data directory.`,
    )
}

async function promote({ client, output }: MemberContext, [server = '']: readonly string[]): Promise<void> {
  const learner = await findMember(client, server)
  const { members } = await client.memberPromote(learner.id)
  if (output.json) output.object({ event: 'promoted', member: memberJson(learner), members: members.map(memberJson) })
  else output.print(`${memberName(learner)} votes from now on.`)
}

async function release({ client, output }: MemberContext, [server = '']: readonly string[]): Promise<void> {
  const member = await findMember(client, server)
  const [url] = member.clientUrls
  if (url === undefined) refuse('invalid-request', `cannot release ${memberName(member)}: it has not started`)
  await client.maintenance.release(addressOfUrl(url), member.id)
  if (output.json) output.object({ event: 'released', member: memberJson(member) })
  else
    output.print(
      `${memberName(member)} no longer waits for missing replicas. Run skein doctor before you discard a disk.`,
    )
}

async function update(context: MemberContext, [server = '', address = '']: readonly string[]): Promise<void> {
  const { client, output } = context
  const peerUrls = [urlOf(context, address)]
  const moved = await findMember(client, server)
  const { members } = await client.memberUpdate({ id: moved.id, peerUrls })
  if (output.json) output.object({ event: 'updated', member: memberJson(moved), members: members.map(memberJson) })
  else
    output.print(`The other servers now expect ${memberName(moved)} at ${address}: start it with --listen ${address}`)
}

const warnEmptied =
  (output: Output, lost: Member) =>
  (space: string): void =>
    output.progress(
      `${memberName(lost)} had the only complete replica of ${space}, which continues without its data. Restore it from a backup.`,
    )

async function setVoters({ client, output }: MemberContext, count: number): Promise<void> {
  const { members } = await client.memberList({ linearizable: true })
  const voting = members.filter(
    ({ isData, isLearner, joining }) => isData !== true && !isLearner && joining !== true,
  ).length
  await client.maintenance.setVoters(count)
  if (output.json) return output.object({ event: 'voters', wanted: count, voting })
  const moves =
    count < voting ? 'The leader makes the others learners' : 'The leader promotes data servers as they are available'
  const tolerance = `With ${count}, the cluster survives the loss of ${Math.floor((count - 1) / 2)}.`
  return output.print(`Voters: ${voting} now, ${count} wanted. ${count === voting ? '' : `${moves}. `}${tolerance}`)
}

async function add(
  context: MemberContext,
  name: string | undefined,
  address: string,
  replaces: Member | undefined,
  isLearner: boolean,
): Promise<void> {
  const { client, output, parsed } = context
  const url = urlOf(context, address)
  const response =
    replaces !== undefined && parsed.flag('disk-lost')
      ? await replaceLostMember(client, replaces.id, url, warnEmptied(output, replaces))
      : await client.memberAdd({ peerUrls: [url], isLearner, ...(replaces !== undefined && { replaces: replaces.id }) })
  const added = response.member
  if (added === undefined) refuse('protocol-error', 'the response to member add lacks the new member')
  const memberName = name === undefined || name === '' ? 'NAME' : name
  // A replacement with the old member's name gets a new data directory: on the old one it would start as the old
  // member.
  const directory = replaces?.name === memberName ? `${memberName}-${added.id.toString(16)}` : memberName
  const command = commandFor(context, memberName, url, directory, response.members)
  if (output.json) {
    output.object({ event: 'added', member: memberJson(added), members: response.members.map(memberJson), command })
    return
  }
  const id = added.id.toString(16)
  output.print(`${memberName} (member ${id}) is added. ${nextSteps(parsed, added, replaces)}`)
  output.print(
    'Start it on its machine, on an empty directory, with the key of the cluster and the other servers’ options:',
  )
  output.print(`  ${command}`)
}

function nextSteps(
  parsed: Parsed,
  { id, isLearner, isData, replaces: pending }: Member,
  replaces: Member | undefined,
): string {
  if (isData === true && pending !== undefined && replaces !== undefined)
    return `It is a data server. ${memberName(replaces)} leaves once it has started and the replicas have moved. To undo this until then: ${followUp(parsed, ['member', 'remove', id.toString(16)])}`
  if (isData === true) return 'It is a data server. The member that it replaces leaves when its replicas have moved.'
  if (isLearner) return 'It gets all data once it has started, and does not vote until it is promoted.'
  if (replaces === undefined) return 'It votes once it has started and caught up; until then nothing depends on it.'
  return `Once it has started and caught up, it votes in the place of ${memberName(replaces)}, which leaves when its replicas have moved.`
}

/** Returns the `skein server` command line that starts a newly added member. */
function commandFor(
  { session, parsed }: MemberContext,
  name: string,
  url: string,
  /** The name of the new server's data directory. */
  dataDirectory: string,
  members: readonly Member[],
): string {
  const { directory } = session.endpoints
  const address = addressOfUrl(url)
  const joinAddresses = members.flatMap((member) =>
    member.name === '' ? [] : member.clientUrls.slice(0, 1).map(addressOfUrl),
  )
  const words = [
    ['--name', quote(name)],
    ['--join', quote(joinAddresses.join(','))],
    ['--listen', quote(address)],
    ['--cluster-key-file', directory === undefined ? 'cluster-key' : quote(resolve(directory, 'cluster-key'))],
    [
      '--data',
      directory === undefined ? `./skein-data/${quote(dataDirectory)}` : quote(resolve(directory, dataDirectory)),
    ],
  ]
  const { tls } = session.options
  const ca = parsed.text('tls-ca') ?? tls?.files?.ca
  if (tls !== undefined) words.push(['--tls-cert', 'FILE'], ['--tls-key', 'FILE'])
  if (tls?.ca !== undefined) words.push(['--tls-ca', ca === undefined ? 'FILE' : quote(ca)])
  // Otherwise this one server would admit clients without a certificate.
  if (tls?.cert !== undefined) words.push(['--client-cert-auth'])
  if (tls === undefined && !isLoopback(address)) words.push(['--insecure'])
  return `${commandName()} server ${words.map((pair) => pair.join(' ')).join(' ')}`
}

function urlOf({ session }: Pick<MemberContext, 'session'>, address: string): string {
  if (/^https?:\/\//.test(address)) return address
  if (!/^(?:\[[0-9a-fA-F:.]+\]|[^:[\]/]+):\d{1,5}$/.test(address))
    usage(`${JSON.stringify(address)} is not an address; write HOST:PORT, for instance 10.0.0.4:7701`)
  return `${session.options.tls === undefined ? 'http' : 'https'}://${address}`
}

const COLUMNS: readonly Column[] = [
  { title: 'ID', leaveOut: 0 },
  { title: 'NAME', leaveOut: 0 },
  { title: 'ROLE', leaveOut: 0 },
  { title: 'MEMBERS AT', leaveOut: 1 },
  { title: 'CLIENTS AT', leaveOut: 2 },
]

/** Describes a leaving member, with its count of remaining replicas if the user may list spaces. */
async function leavingText(client: Client, { id }: Member): Promise<string> {
  const remaining = await client.spaces.drain().then(
    ({ spaces }) => countReplicasOn(id, spaces),
    () => undefined,
  )
  return remaining === undefined ? 'leaves' : `leaves: ${remaining} ${remaining === 1 ? 'replica' : 'replicas'} to go`
}

async function list(client: Client, output: Output): Promise<void> {
  const { members } = await client.memberList()
  if (output.json) return output.object({ members: members.map(memberJson) })
  const leaving = new Map<bigint, string>()
  for (const member of members) if (member.leaves === true) leaving.set(member.id, await leavingText(client, member))
  const nameOf = (id: bigint): string => {
    const found = members.find((member) => member.id === id)
    return found === undefined ? id.toString(16) : memberName(found)
  }
  const rows = members.map((member): Row => {
    const replacesText = member.replaces === undefined ? '' : `, in the place of ${nameOf(member.replaces)}`
    const role = leaving.get(member.id) ?? (member.joining === true ? `joins${replacesText}` : roleOf(member))
    const cells = [
      member.id.toString(16),
      member.name === '' ? '(not started)' : member.name,
      role,
      member.peerUrls.map(addressOfUrl).join(','),
      member.clientUrls.map(addressOfUrl).join(','),
    ]
    return { cells: cells.map((text) => ({ text })) }
  })
  for (const line of table(output, COLUMNS, rows)) output.print(line)
}

const roleOf = ({ isLearner, isData }: Member): string => (isData === true ? 'data' : isLearner ? 'learner' : 'voter')

function memberJson({
  id,
  name,
  peerUrls,
  clientUrls,
  isLearner,
  isData,
  joining = false,
  replaces,
  leaves,
}: Member): object {
  return {
    id,
    name,
    peerUrls,
    clientUrls,
    isLearner,
    joining,
    ...(replaces !== undefined && { replaces }),
    ...(leaves === true && { leaves }),
    ...(isData === true && { isData }),
  }
}
