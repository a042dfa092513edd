/**
 * `skein up --welcome` (`npm start`): writes a value through one server, reads it through another, and suggests next
 * steps.
 */
import { text, utf8 } from '../../platform/base/index.ts'
import type { Client, ClientOptions } from '../../client/index.ts'
import { countCaughtUp } from '../cluster/wait-for-leader.ts'
import { memberIdentity, majorityOf } from '../../ops/health/index.ts'
import { refuse } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import { paint, type Output } from '../output.ts'
import type { ServerView } from '../../ops/node/supervisor/index.ts'

const KEY = 'User_Balance'
const VALUE = '100'
/** How long to wait for the example write to be persisted on every server, since a follower may lag briefly. */
const AGREE_MS = 5_000
const WARM_UP_READS = 20

export type Proof = {
  readonly key: string
  readonly value: string
  /** False if the example key existed from an earlier start, and so was only read. */
  readonly saved: boolean
  readonly through: string
  readonly readThrough: string
  readonly agreedBy: number
  readonly servers: number
  readonly quorum: number
  /** The latency of the example write, or of the read if the key already existed. */
  readonly tookMs: number
}

type Server = Pick<ServerView, 'name' | 'address'>

/**
 * Writes an example key if it is missing, reads it through another server, and counts the servers that have persisted
 * it.
 */
export async function prove(
  connect: (options: ClientOptions) => Client,
  servers: readonly Server[],
  leader: number,
): Promise<Proof> {
  const serverAt = (offset: number): Server => servers[(leader + offset) % servers.length] as Server
  const [writer, reader] = [serverAt(1), serverAt(2)]
  const through = connect({ endpoints: [writer.address] })
  const readerClient = connect({ endpoints: [reader.address] })
  // Open the connections and warm up client and server first, so that the measured latency is only that of the write.
  await readerClient.status(reader.address)
  for (let i = 0; i < WARM_UP_READS; i++) await through.get(utf8(KEY))

  let startedMs = performance.now()
  let value = await through.get(utf8(KEY))
  const saved = value === undefined
  if (saved) {
    startedMs = performance.now()
    await through.put(utf8(KEY), utf8(VALUE))
  }
  const tookMs = performance.now() - startedMs
  value = await readerClient.get(utf8(KEY))
  if (value === undefined)
    return refuse('internal', `${KEY} was saved through ${writer.name}, but ${reader.name} does not have it`)
  // Data servers have no replica of the key. Voters that did not start still count towards the quorum.
  const members = (await readerClient.memberList()).members.map(memberIdentity)
  const nonVoters = new Set(members.flatMap(({ name, votes }) => (votes === false ? [name] : [])))
  const voters = members.filter(({ votes }) => votes !== false).length
  const addresses = servers.flatMap(({ name, address }) => (nonVoters.has(name) ? [] : [address]))
  const agreedBy = await countCaughtUp(readerClient, addresses, AGREE_MS)
  return {
    key: KEY,
    value: text(value.value),
    saved,
    through: writer.name,
    readThrough: reader.name,
    agreedBy,
    servers: voters,
    quorum: majorityOf(voters),
    tookMs: Number(tookMs.toFixed(1)),
  }
}

/** Formats the welcome message of `skein up --welcome`: the servers, the example write, and commands to try next. */
export function welcome(
  output: Output,
  servers: readonly Server[],
  leader: number,
  proof: Proof,
  { directory, page }: { readonly directory: string; readonly page: string | undefined },
): string[] {
  const bold = (line: string): string => paint(output, 'bold', line)
  const names = servers.map((server, i) => `${server.name} ${server.address}${i === leader ? ' (leads)' : ''}`)
  const command = (words: string): string => commandLine(words, directory)
  const outcome = proof.saved
    ? `saved ${proof.key}=${proof.value} through ${proof.through}, read it back through ${proof.readThrough}`
    : `found ${proof.key}=${proof.value} again through ${proof.through} and ${proof.readThrough}`
  const agreed = `agreed by ${proof.agreedBy} of ${proof.servers}${servers.length > proof.servers ? ' voters' : ''}, quorum ${proof.quorum}, ${proof.tookMs.toFixed(1)} ms`
  const victim = (servers[leader] as Server).name
  const half = Math.ceil(names.length / 2)
  return [
    ...[names.slice(0, half), names.slice(half)].filter((row) => row.length > 0).map((row) => `  ${row.join('   ')}`),
    `  ${outcome}:`,
    `  ${paint(output, 'green', agreed)}`,
    `  data in ${directory}`,
    ...(page === undefined ? [] : [`See it in a browser: ${bold(page)}`]),
    'Next, in another terminal:',
    `  ${bold(command(`get ${proof.key}`))}`,
    `  ${bold(command(`put ${proof.key} 130`))}`,
    `  ${bold(command(`kill ${victim}`))} ; ${bold(command('status'))} ; ${bold(command(`restart ${victim}`))}`,
    `  ${bold(`ETCDCTL_API=3 etcdctl --endpoints=${servers.map((server) => server.address).join(',')} get ${proof.key}`)}`,
    'Stop with Ctrl-C.',
  ]
}
