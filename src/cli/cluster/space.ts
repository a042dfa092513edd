/** `skein space`: lists, creates, splits, resizes, moves and deletes spaces, and sets leader zones and permissions. */
import { DEFAULT_REPLICAS, text } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import { confirmDeletion } from '../confirm.ts'
import { EXIT, usage } from '../exit.ts'
import { findMember } from './member-lookup.ts'
import { followUp } from '../follow-up.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import { inOneLine } from '../printable.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'
import { formatSize, movesOf } from '../../ops/health/index.ts'
import { permissionVerbs } from '../permission-commands.ts'
import { PERMISSION_TYPES } from './users.ts'
import { describeLag, fetchLag, type LagBySpace } from './replication-lag.ts'
import { table, type Column, type Row } from '../table.ts'

const connected =
  (act: (client: Client, words: readonly string[], parsed: Parsed, output: Output) => Promise<void>): Verb['run'] =>
  async (words, parsed, output) =>
    withClient(parsed, async (client) => {
      await act(client, words, parsed, output)
      return EXIT.ok
    })

const replicasOption = (note: string): OptionSpecs => ({
  replicas: option('N', `number of replicas, each on a different server; at most ${MAX_REPLICATION_FACTOR} (${note})`),
})
const replicasOf = (parsed: Parsed): number | undefined => parsed.number('replicas', 1, MAX_REPLICATION_FACTOR)

const PERMISSIONS = permissionVerbs('space', PERMISSION_TYPES, (client) => client.spaces)

export const SPACE_COMMAND: Command = noun({
  name: 'space',
  group: 'cluster',
  summary: 'list, create, split, resize, move or delete spaces (independent keyspaces)',
  details: [
    'A space is like a database: it has its own revisions, transactions, watches, leases and leader. Every data command takes --space NAME, and any server serves any space.',
  ],
  options: CLIENT_OPTIONS,
  examples: ['space create orders --replicas 3', 'put User_Balance 100 --space orders'],
  verbs: [
    {
      name: 'list',
      summary: 'list the spaces and shards, with their replicas, leaders and sizes',
      usage: '',
      options: { serializable: flag('read from one server, which works without a leader') },
      run: connected(async (client, _words, parsed, output) => {
        const spaces = await client.spaces.list({ serializable: parsed.flag('serializable') })
        list(spaces, await fetchLag(client, spaces), output)
      }),
    },
    {
      name: 'create',
      summary: 'create a space',
      usage: 'NAME [--replicas N] [--available | --sharded [--splits KEY]…]',
      options: {
        ...replicasOption(`default ${DEFAULT_REPLICAS}`),
        available: flag('an eventually consistent space whose replicas accept writes during a partition'),
        sharded: flag('a sharded space, which can outgrow one server'),
        splits: option('KEY', 'with --sharded: a split point; repeat the option for more (default: one shard)'),
      },
      details: [
        'Spaces are strong (linearizable) by default. An --available space is eventually consistent: it has no leader, every replica accepts writes, and its values are CRDTs. A --sharded space is divided into key ranges.',
        'If there are more servers than replicas, the replicas are rebalanced automatically.',
      ],
      examples: ['create orders --replicas 3', 'create users --sharded --splits g/ --splits p/'],
      run: runCreate,
    },
    {
      name: 'split',
      summary: 'split a shard online; the child shard takes the keys from KEY on',
      usage: 'NAME KEY',
      run: connected(async (client, [name = '', key = ''], _parsed, output) => split(client, name, key, output)),
    },
    {
      name: 'resize',
      summary: 'change the replication factor',
      usage: 'NAME --replicas N',
      options: replicasOption('required'),
      async run([name = ''], parsed, output) {
        const replicas = replicasOf(parsed) ?? usage(`usage: ${commandName()} space resize NAME --replicas N`)
        return withClient(parsed, async (client) => {
          printMoves(await client.spaces.resize(name, replicas), 'resized', output)
          return EXIT.ok
        })
      },
    },
    {
      name: 'move',
      summary: 'move a replica to another server',
      usage: 'NAME FROM-SERVER TO-SERVER',
      run: connected(async (client, [name = '', from = '', to = ''], _parsed, output) =>
        move(client, name, [from, to], output),
      ),
    },
    {
      name: 'lead',
      summary: 'set the preferred zone of the leader; no replica moves',
      usage: 'NAME --zone NAME|any',
      options: { zone: option('NAME', 'a zone of skein server --zone, or any (required)') },
      async run([name = ''], parsed, output) {
        const zone = parsed.text('zone') || usage(`usage: ${commandName()} space lead NAME --zone NAME|any`)
        return withClient(parsed, async (client) => {
          await lead(client, name, zone === 'any' ? undefined : zone, output)
          return EXIT.ok
        })
      },
    },
    {
      name: 'delete',
      summary: 'delete a space and all its data',
      usage: 'NAME [--yes]',
      options: { yes: flag('do not ask for the space’s name') },
      examples: ['delete orders --yes'],
      async run([name = ''], parsed, output) {
        if (!parsed.flag('yes')) await confirmDeletion('space', name)
        return withClient(parsed, async (client) => {
          await remove(client, name, output)
          return EXIT.ok
        })
      },
    },
    PERMISSIONS.users,
    {
      ...PERMISSIONS.allow,
      details: [
        'USER is a user of the default space. A strong space that has enabled its own users ignores these permissions.',
      ],
    },
    PERMISSIONS.disallow,
  ],
})

async function runCreate([name = '']: readonly string[], parsed: Parsed, output: Output): Promise<number> {
  const [replicas, splits, isSharded] = [replicasOf(parsed), parsed.texts('splits'), parsed.flag('sharded')]
  if (isSharded && parsed.flag('available')) usage('give either --sharded or --available, not both')
  if (splits.length > 0 && !isSharded) usage('--splits can only be used with skein space create --sharded')
  return withClient(parsed, async (client) => {
    if (isSharded) await createSharded(client, name, { splits, ...(replicas !== undefined && { replicas }) }, output)
    else await create(client, name, { replicas, parsed }, output)
    return EXIT.ok
  })
}

async function move(client: Client, name: string, words: readonly [string, string], output: Output): Promise<void> {
  const [from, to] = [await findMember(client, words[0]), await findMember(client, words[1])]
  printMoves(await client.spaces.move(name, from.id, to.id), 'moving', output)
}

async function split(client: Client, name: string, key: string, output: Output): Promise<void> {
  const space = await client.spaces.split(name, key)
  if (output.json) return output.object({ event: 'split', space })
  const from = space.shard?.parent ?? name
  return output.print(
    `${space.name} gets the keys from ${JSON.stringify(inOneLine(key))} onward out of ${from}, which stay available: ${commandName()} space list shows when it has them.`,
  )
}

async function lead(client: Client, name: string, zone: string | undefined, output: Output): Promise<void> {
  const space = await client.spaces.lead(name, zone)
  if (output.json) output.object({ event: 'lead', space })
  else if (zone === undefined) output.print(`${name} may be led from any zone.`)
  else output.print(`${name} is led from ${zone} whenever a server there can do so.`)
}

function printMoves(space: SpaceInfo, event: string, output: Output): void {
  if (output.json) output.object({ event, space })
  else
    output.print(
      `Replicas of ${space.name} are moving, and it stays available: ${commandName()} space list shows them.`,
    )
}

async function create(
  client: Client,
  name: string,
  { replicas, parsed }: { readonly replicas: number | undefined; readonly parsed: Parsed },
  output: Output,
): Promise<void> {
  const isAvailable = parsed.flag('available')
  const kind = isAvailable ? 'available' : 'strong'
  const created = await client.spaces.create(name, replicas === undefined ? { kind } : { replicas, kind })
  if (output.json) return output.object({ event: 'created', space: created })
  const fewerReplicasNote =
    created.replicas.length < created.wanted ? `; there are not enough servers for ${created.wanted} replicas` : ''
  output.print(`${name} is on ${serversOf(created)}${fewerReplicasNote}.`)
  const example = isAvailable
    ? followUp(parsed, ['value', 'add', 'counter', 'views', '1'], { space: name })
    : followUp(parsed, ['put', 'greeting', 'hello'], { space: name })
  return output.print(`Use it with --space ${name}, for instance: ${example}`)
}

async function createSharded(
  client: Client,
  name: string,
  options: NonNullable<Parameters<Client['spaces']['createSharded']>[1]>,
  output: Output,
): Promise<void> {
  const shards = await client.spaces.createSharded(name, options)
  if (output.json) return output.object({ event: 'created', shards })
  output.print(
    `${name} has ${shards.length === 1 ? 'one shard' : `${shards.length} shards`}: ${commandName()} space list`,
  )
  return output.print(`Use it in a program as client.space(${JSON.stringify(name)}, { kind: 'sharded' }).`)
}

async function remove(client: Client, name: string, output: Output): Promise<void> {
  await client.spaces.delete(name)
  if (output.json) output.object({ event: 'deleted', name })
  else output.print(`${name} is deleted.`)
}

const serversOf = ({ replicas }: SpaceInfo): string =>
  replicas
    .filter(({ state }) => state !== 'leaving')
    .map(({ name, zone, isAway, isFull }) => {
      const notes = [zone, isAway && 'away', isFull && 'disk full'].filter((note) => typeof note === 'string')
      return notes.length === 0 ? name : `${name} (${notes.join(', ')})`
    })
    .join(', ')

/** Formats a shard's key range, as `from "m/" to "t/"`. Empty if the user may not see the bounds. */
function keysOf({ name, shard }: SpaceInfo, spaces: readonly SpaceInfo[]): string {
  if (shard === undefined) return ''
  const [from, to] = [shard.from, shard.to].map((key) => key && JSON.stringify(inOneLine(text(key))))
  const isOnlyShard = spaces.every((other) => other.shard?.of !== shard.of || other.name === name)
  return [from && `from ${from}`, to && `to ${to}`].filter(Boolean).join(' ') || (isOnlyShard ? 'all' : '')
}

const SPLIT_REASONS: Readonly<Record<string, string>> = {
  size: ', which was too large',
  end: ', where most new keys come',
  load: ', which had too much load',
}

/** Describes a split in progress (parent shard and reason), or why a large shard cannot be split. */
function describeSplit({ shard }: SpaceInfo): string {
  if (shard?.splitReason === 'folder-full') return '(folder-full: one partition key holds most of the data)'
  return shard?.parent === undefined
    ? ''
    : `(splitting from ${shard.parent}${SPLIT_REASONS[shard.splitReason ?? ''] ?? ''})`
}

/** Formats a space's writes per second. A non-zero rate shows as at least `0.1/s`. */
function rateOf({ writesPerSecond: rate }: SpaceInfo): string {
  if (rate === undefined) return ''
  return rate === 0 ? '0' : `${rate < 10 ? Math.max(0.1, rate).toFixed(1) : rate.toFixed(0)}/s`
}

/** The key range column, shown only if there are sharded spaces. */
const KEYS: Column = { title: 'KEYS', leaveOut: 1 }
const COLUMNS: readonly Column[] = [
  { title: 'SPACE', leaveOut: 0 },
  { title: 'KIND', leaveOut: 2 },
  { title: 'REPLICAS', leaveOut: 0 },
  { title: 'LEADER', leaveOut: 1 },
  { title: 'SIZE', right: true, leaveOut: 2 },
  { title: 'WRITES', right: true, leaveOut: 2 },
  { title: 'ON', leaveOut: 2 },
  KEYS,
  { title: 'APART', leaveOut: 2 },
  { title: 'MOVES', leaveOut: 3 },
]

function list(spaces: readonly SpaceInfo[], distances: LagBySpace, output: Output): void {
  if (output.json)
    return output.object({ spaces: spaces.map((space) => ({ ...space, distance: distances.get(space.name) })) })
  const hasShards = spaces.some(({ shard }) => shard !== undefined)
  const rows = spaces.map((space): Row => {
    const leaderName = space.replicas.find(({ memberId }) => memberId === space.leader)?.name ?? ''
    const leader = space.leadZone === undefined ? leaderName : `${leaderName} (asked: ${space.leadZone})`.trimStart()
    const count = space.replicas.filter(({ state, isFull }) => state === undefined && isFull !== true).length
    const replicasText = count === space.wanted ? `${space.wanted}` : `${count} of ${space.wanted}`
    const distance = distances.get(space.name)
    const between = distance === undefined ? '' : describeLag(distance) || 'equal'
    const size = space.sizeBytes === undefined ? '' : formatSize(space.sizeBytes)
    const cells = [
      space.name,
      space.kind,
      replicasText,
      leader,
      size,
      rateOf(space),
      serversOf(space),
      ...(hasShards ? [[keysOf(space, spaces), describeSplit(space)].filter(Boolean).join(' ')] : []),
      between,
      movesOf(space),
    ]
    return { cells: cells.map((text) => ({ text })) }
  })
  for (const line of table(output, hasShards ? COLUMNS : COLUMNS.filter((column) => column !== KEYS), rows))
    output.print(line)
}
