/** `skein space`: lists, creates, splits, resizes, moves and deletes spaces, and sets leader zones and permissions. */
import { createInterface } from 'node:readline/promises'
import { text } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { findMember } from './member.ts'
import { followUp } from '../follow-up.ts'
import { commandName } from '../command-name.ts'
import { flag, formerly, option, type OptionSpecs, type Parsed } from '../options.ts'
import { inOneLine } from '../printable.ts'
import type { Output } from '../output.ts'
import { formatSize, movesOf } from '../../ops/health/index.ts'
import { managePermissions } from '../permission-commands.ts'
import { PERMISSION_TYPES } from './users.ts'
import { describeLag, fetchLag, type LagBySpace } from './replication-lag.ts'
import { table, type Column, type Row } from '../table.ts'

export const SPACE_OPTIONS: OptionSpecs = {
  replicas: formerly(
    'copies',
    option(
      'N',
      `create, resize: number of replicas, each on a different server; at most ${MAX_REPLICATION_FACTOR} (default 3)`,
    ),
  ),
  zone: option('NAME', 'preferred zone of the leader, or any (required with lead)'),
  available: flag('create: an eventually consistent space whose replicas accept writes during a partition'),
  sharded: formerly('wide', flag('create: a sharded space, which can outgrow one server')),
  splits: formerly(
    'cut',
    option('KEY', 'create --sharded: a split point; repeat the option for more (default: one shard)'),
  ),
  serializable: flag('list: read from one server, which works without a leader'),
  yes: flag('delete: do not ask for confirmation'),
  ...CLIENT_OPTIONS,
}

const FORMS = {
  list: '',
  create: 'NAME [--replicas N] [--available | --sharded [--splits KEY]…]',
  split: 'NAME KEY',
  resize: 'NAME --replicas N',
  move: 'NAME FROM-SERVER TO-SERVER',
  lead: 'NAME --zone NAME|any',
  delete: 'NAME [--yes]',
  users: 'NAME',
  allow: 'NAME USER read|write|readwrite',
  disallow: 'NAME USER',
} as const
type SpaceForm = keyof typeof FORMS
const WORDS: Readonly<Record<SpaceForm, number>> = {
  list: 0,
  create: 1,
  split: 2,
  resize: 1,
  move: 3,
  lead: 1,
  delete: 1,
  users: 1,
  allow: 3,
  disallow: 2,
}

export async function space(parsed: Parsed, output: Output): Promise<number> {
  const [word, ...names] = parsed.positionals
  // `cut` is the old name of `split`.
  const form = Object.keys(FORMS).find(
    (candidate): candidate is SpaceForm => candidate === (word === 'cut' ? 'split' : word),
  )
  if (form === undefined) usage(`usage: ${commandName()} space ${Object.keys(FORMS).join(' | ')}`)
  const replicas = parsed.number('replicas', 1, MAX_REPLICATION_FACTOR)
  const zone = parsed.text('zone')
  const isIncomplete = (form === 'resize' && replicas === undefined) || (form === 'lead' && !zone)
  if (names.length !== WORDS[form] || isIncomplete) usage(`usage: ${commandName()} space ${form} ${FORMS[form]}`)
  const [name = '', from = '', to = ''] = names
  if (replicas !== undefined && form !== 'create' && form !== 'resize')
    usage('--replicas can only be used with skein space create and resize')
  if (parsed.flag('available') && form !== 'create') usage('--available can only be used with skein space create')
  const splits = parsed.texts('splits')
  if (parsed.flag('sharded') && (form !== 'create' || parsed.flag('available')))
    usage('--sharded can only be used with skein space create, and not with --available')
  if (splits.length > 0 && !parsed.flag('sharded')) usage('--splits can only be used with skein space create --sharded')
  if (zone !== undefined && form !== 'lead') usage('--zone can only be used with skein space lead')
  if (form === 'delete' && !parsed.flag('yes')) await confirm(name)
  return withClient(parsed, async (client) => {
    if (parsed.flag('sharded'))
      await createSharded(client, name, { splits, ...(replicas !== undefined && { replicas }) }, output)
    else if (form === 'create') await create(client, name, { copies: replicas, parsed }, output)
    else if (form === 'resize') printMoves(await client.spaces.resize(name, replicas ?? 1), 'resized', output)
    else if (form === 'move') await move(client, name, [from, to], output)
    else if (form === 'split') await split(client, name, from, output)
    else if (form === 'lead') await lead(client, name, zone === 'any' ? undefined : zone, output)
    else if (form === 'delete') await remove(client, name, output)
    else if (form === 'users' || form === 'allow' || form === 'disallow') {
      const shared = { kind: 'space', name, permissions: PERMISSION_TYPES, calls: client.spaces } as const
      await managePermissions(form, shared, [from, to], output)
    } else {
      const spaces = await client.spaces.list({ serializable: parsed.flag('serializable') })
      list(spaces, await fetchLag(client, spaces), output)
    }
    return EXIT.ok
  })
}

async function move(client: Client, name: string, words: readonly [string, string], output: Output): Promise<void> {
  const [from, to] = [await findMember(client, words[0]), await findMember(client, words[1])]
  printMoves(await client.spaces.move(name, from.id, to.id), 'moving', output)
}

async function split(client: Client, name: string, key: string, output: Output): Promise<void> {
  const space = await client.spaces.split(name, key)
  if (output.json) return output.object({ event: 'cut', space })
  const from = space.part?.cutFrom ?? name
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

/** Deleting a space deletes all its data, so a person must type its name again, and a script must add `--yes`. */
async function confirm(name: string): Promise<void> {
  const { stdin, stderr } = process
  if (!stdin.isTTY) usage(`this deletes everything in the space ${name}: add --yes`)
  const asking = createInterface({ input: stdin, output: stderr })
  const typed = await asking.question(`This deletes everything in the space ${name}. Type its name to confirm: `)
  asking.close()
  if (typed.trim() !== name)
    refuse('cancelled', `the space ${name} was not confirmed, so nothing was deleted`, `Type ${name}, or add --yes.`)
}

async function create(
  client: Client,
  name: string,
  { copies: replicas, parsed }: { readonly copies: number | undefined; readonly parsed: Parsed },
  output: Output,
): Promise<void> {
  const isAvailable = parsed.flag('available')
  const kind = isAvailable ? 'available' : 'strong'
  const created = await client.spaces.create(name, replicas === undefined ? { kind } : { replicas, kind })
  if (output.json) return output.object({ event: 'created', space: created })
  const fewerReplicasNote =
    created.copies.length < created.wanted ? `; there are not enough servers for ${created.wanted} replicas` : ''
  output.print(`${name} is on ${serversOf(created)}${fewerReplicasNote}.`)
  const example = isAvailable
    ? followUp(parsed, ['value', 'counter', 'views', 'add', '1'], { space: name })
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
  if (output.json) return output.object({ event: 'created', parts: shards })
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

const serversOf = ({ copies }: SpaceInfo): string =>
  copies
    .filter(({ state }) => state !== 'leaving')
    .map(({ name, zone, isAway, isFull }) => {
      const notes = [zone, isAway && 'away', isFull && 'disk full'].filter((note) => typeof note === 'string')
      return notes.length === 0 ? name : `${name} (${notes.join(', ')})`
    })
    .join(', ')

/** Formats a shard's key range, as `from "m/" to "t/"`. Empty if the user may not see the bounds. */
function keysOf({ name, part }: SpaceInfo, spaces: readonly SpaceInfo[]): string {
  if (part === undefined) return ''
  const [from, to] = [part.from, part.to].map((key) => key && JSON.stringify(inOneLine(text(key))))
  const isOnlyShard = spaces.every((other) => other.part?.of !== part.of || other.name === name)
  return [from && `from ${from}`, to && `to ${to}`].filter(Boolean).join(' ') || (isOnlyShard ? 'all' : '')
}

const SPLIT_REASONS: Readonly<Record<string, string>> = {
  size: ', which was too large',
  end: ', where most new keys come',
  load: ', which had too much load',
}

/** Describes a split in progress (parent shard and reason), or why a large shard cannot be split. */
function describeSplit({ part }: SpaceInfo): string {
  if (part?.cutWhy === 'folder-full') return '(folder-full: one partition key holds most of the data)'
  return part?.cutFrom === undefined ? '' : `(splitting from ${part.cutFrom}${SPLIT_REASONS[part.cutWhy ?? ''] ?? ''})`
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
  const hasShards = spaces.some(({ part }) => part !== undefined)
  const rows = spaces.map((space): Row => {
    const leaderName = space.copies.find(({ memberId }) => memberId === space.leader)?.name ?? ''
    const leader = space.leadZone === undefined ? leaderName : `${leaderName} (asked: ${space.leadZone})`.trimStart()
    const count = space.copies.filter(({ state, isFull }) => state === undefined && isFull !== true).length
    const replicasText = count === space.wanted ? `${space.wanted}` : `${count} of ${space.wanted}`
    const distance = distances.get(space.name)
    const between = distance === undefined ? '' : describeLag(distance) || 'equal'
    const size = space.sizeBytes === undefined ? '' : formatSize(space.sizeBytes)
    const cells = [
      space.name,
      space.kind === 'wide' ? 'sharded' : space.kind,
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
