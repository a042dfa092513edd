/**
 * Finds out who is at the other end of a TCP connection, as PostgreSQL's `ident` does. On Linux, the client's row in the
 * kernel's table of sockets has its user id. Root is not the owner: its port forwarders and proxies carry anyone's calls.
 * A client that cannot be identified is not either, except in development on a system that has no such table.
 */
import fs from 'node:fs'
import type { Socket } from 'node:net'
import { endianness } from 'node:os'
import type { Origin } from '../index.ts'
import { isDeployed } from './persistence.ts'
import { time } from './time.ts'

/** Not `/proc/net`, which systemd's `ProcSubset=pid` hides. An IPv4 client may have an IPv6 socket. */
const TABLES: readonly string[] = ['/proc/self/net/tcp', '/proc/self/net/tcp6']
/** A table is read in pages, and skips rows if it changes in between. */
const MAX_READS = 3
const RETRY_MS = 50
/** Errors that last. After others, such as EMFILE, the table is read again. */
const UNREADABLE: ReadonlySet<unknown> = new Set(['ENOENT', 'EACCES', 'EPERM', 'ERR_ACCESS_DENIED', 'NotCapable'])
const IPV4_MAPPED = '00000000000000000000FFFF'

type LookUp = {
  readonly socket: Socket
  /** The client's address and then the server's, as `endpointOf` writes them. */
  readonly pair: string
  readonly done: (origin: Origin) => void
  reads: number
}

/** User ids by pair of addresses. */
type Owners = ReadonlyMap<string, number>

type Reader = {
  waiting: LookUp[]
  isReading: boolean
}

/** Calls back at once, unless the table has to be read. */
export type OriginFinder = (socket: Socket, done: (origin: Origin) => void) => void

/** The 32 hex digits of an IPv6 address, or of an IPv4 address that is mapped into it. */
function hexOf(host: string): string {
  const isIpv4 = !host.includes(':')
  const canonical = new URL(`http://[${isIpv4 ? '::ffff:' : ''}${host.replace(/%.*/, '')}]`).hostname.slice(1, -1)
  const [head = [], tail = []] = canonical.split('::').map((half) => (half === '' ? [] : half.split(':')))
  const groups = [...head, ...Array.from({ length: 8 - head.length - tail.length }, () => '0'), ...tail]
  return groups.map((group) => group.padStart(4, '0').toUpperCase()).join('')
}

const endpointOf = (hex: string, port: number): string => `${hex}:${port}`

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function endpointInTable(field: string): string {
  const [words = '', port = ''] = field.split(':')
  const hex = endianness() === 'LE' ? words.replaceAll(/(..)(..)(..)(..)/g, '$4$3$2$1') : words
  return endpointOf(hex.length === 8 ? IPV4_MAPPED + hex : hex, Number.parseInt(port, 16))
}

/** Parses only the rows of clients that have one of these ports. */
function ownersIn(table: string, clientPorts: ReadonlySet<number>): Map<string, number> {
  const owners = new Map<string, number>()
  for (const [, local = '', port = '', remote = '', uid = '', inode] of table.matchAll(
    /^ *\d+: (\w+:(\w+)) (\w+:\w+) \w+ \S+ \S+ \w+ +(\d+) +\S+ (\d+)/gm,
  )) {
    // A closed socket has no inode, and shows the user 0.
    if (inode === '0' || !clientPorts.has(Number.parseInt(port, 16))) continue
    owners.set(`${endpointInTable(local)} ${endpointInTable(remote)}`, Number(uid))
  }
  return owners
}

async function readOwners(batch: readonly LookUp[]): Promise<Owners> {
  const clientPorts = new Set(batch.map(({ socket }) => socket.remotePort ?? 0))
  const owners = new Map<string, number>()
  for (const path of TABLES) {
    if (batch.every(({ pair }) => owners.has(pair))) break
    const table = await fs.promises.readFile(path, 'latin1').catch((error: NodeJS.ErrnoException) => {
      if (UNREADABLE.has(error.code ?? error.name)) return ''
      throw error
    })
    for (const [pair, uid] of ownersIn(table, clientPorts)) owners.set(pair, uid)
  }
  return owners
}

/** Undefined if the sandbox hides it, as Deno does without `--allow-sys`. */
function ownUser(): number | undefined {
  try {
    return process.geteuid?.()
  } catch {
    return undefined
  }
}

function decide(reader: Reader, lookUp: LookUp, owners: Owners): void {
  const { socket, pair, done } = lookUp
  // Another connection may have its addresses by now.
  if (socket.destroyed) return done('other-user')
  const uid = owners.get(pair)
  if (uid !== undefined) return done(uid === ownUser() ? 'owner' : 'other-user')
  return ++lookUp.reads < MAX_READS ? void reader.waiting.push(lookUp) : done('other-user')
}

/** One read serves all connections that arrived before it began. */
async function readWhileWaiting(reader: Reader): Promise<void> {
  reader.isReading = true
  while (reader.waiting.length > 0) {
    const batch = reader.waiting.splice(0)
    const read = await readOwners(batch).then(
      (owners) => ({ owners }),
      () => undefined,
    )
    if (read !== undefined) for (const lookUp of batch) decide(reader, lookUp, read.owners)
    else {
      await new Promise<void>((resolve) => time().setTimeout(resolve, RETRY_MS))
      for (const lookUp of batch) if (lookUp.socket.destroyed) lookUp.done('other-user')
      reader.waiting = [...batch.filter(({ socket }) => !socket.destroyed), ...reader.waiting]
    }
  }
  reader.isReading = false
}

export function createOriginFinder(): OriginFinder {
  const reader: Reader = { waiting: [], isReading: false }
  return (socket, done) => {
    const { localAddress, localPort, remoteAddress, remotePort } = socket
    if (localAddress === undefined || localPort === undefined) return done('other-user')
    if (remoteAddress === undefined || remotePort === undefined) return done('other-user')
    const [local, remote] = [hexOf(localAddress), hexOf(remoteAddress)]
    const isLoopback = remote.startsWith(`${IPV4_MAPPED}7F`) || remote === hexOf('::1')
    if (!isLoopback && remote !== local) return done('other-machine')
    if (process.platform !== 'linux') return done(isDeployed() ? 'other-user' : 'owner')
    const pair = `${endpointOf(remote, remotePort)} ${endpointOf(local, localPort)}`
    reader.waiting.push({ socket, pair, done, reads: 0 })
    if (!reader.isReading) void readWhileWaiting(reader)
  }
}
