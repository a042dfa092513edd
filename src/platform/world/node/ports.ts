/**
 * Reserves ports for demos, benchmarks and tests. Port 0 is not enough: the OS may reassign the port before the server
 * starts, or between restarts. Instead, listening on the first port of a block reserves the whole block until the
 * process exits.
 */
import { randomInt } from 'node:crypto'
import { createServer, type Server } from 'node:net'

/**
 * The range of `freePorts`: above the ports of well-known services, and below the ephemeral ports (from 32768 on Linux,
 * from 49152 elsewhere).
 */
const [FIRST, END] = [10_240, 32_768]
/**
 * Ports are reserved in blocks of four: one marks the reservation, and three are usable, as most clusters have three
 * servers.
 */
const BLOCK = 4
const BLOCKS = (END - FIRST) / BLOCK

/** Resolves with `count` different free ports of 127.0.0.1. No other call of this function returns one of them. */
export async function freePorts(count: number): Promise<number[]> {
  const found: number[] = []
  while (found.length < count) {
    const first = await takeBlock()
    for (let port = first + 1; port < first + BLOCK && found.length < count; port++) {
      // An unrelated program may listen on a port inside a reserved block.
      if (await isFree(port)) found.push(port)
    }
  }
  return found
}

/** Port ranges for `freePortRange`, below the blocks of `freePorts`. Listening on the first port reserves the other nine. */
const [FIRST_ROW, ROW] = [8_200, 10]

/**
 * Resolves with the first of `count` consecutive free ports, at most nine, for clusters that number their ports from a
 * base port. No other call of this function returns one of them.
 */
export async function freePortRange(count: number): Promise<number> {
  if (count >= ROW) throw new RangeError(`a range has at most ${ROW - 1} ports, not ${count}`)
  for (let first = FIRST_ROW; first < FIRST; first += ROW) {
    const claim = await listen(first)
    if (claim === undefined) continue
    claim.unref()
    const free = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + 1 + i)))
    if (free.every(Boolean)) return first + 1
  }
  throw new Error(`cannot find ${count} consecutive free ports`)
}

/** Reserves a block of ports until this process exits, and resolves with its first port. */
async function takeBlock(): Promise<number> {
  const start = randomInt(BLOCKS)
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST + ((start + i) % BLOCKS) * BLOCK
    const claim = await listen(first)
    if (claim === undefined) continue
    claim.unref()
    return first
  }
  throw new Error(`no free ports from ${FIRST} to ${END - 1}`)
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port)
  if (server === undefined) return false
  await new Promise((resolve) => void server.close(resolve))
  return true
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(undefined))
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(server))
  })
}
