/** yjs documents, synced through a minimal relay server, because yjs has none of its own. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'
import * as Y from 'yjs'
import { nameOf, textOf, untilTrue, type BenchDevice, type Side } from './side.ts'

const MAP = 'notes'
/** A message's first byte: a state vector or an update. */
const KIND = { has: 0, changes: 1 } as const

export async function portOf(sockets: WebSocketServer): Promise<number> {
  if (sockets.address() === null) await once(sockets, 'listening')
  return (sockets.address() as AddressInfo).port
}

const message = (kind: number, bytes: Uint8Array): Uint8Array => Buffer.concat([new Uint8Array([kind]), bytes])

/** Syncs the document with the peer on `socket`. */
function exchange(doc: Y.Doc, socket: WebSocket): void {
  doc.on('update', (update: Uint8Array, origin: unknown) => {
    if (origin !== socket && socket.readyState === WebSocket.OPEN) socket.send(message(KIND.changes, update))
  })
  socket.on('message', (data: Buffer) => {
    const rest = new Uint8Array(data.subarray(1))
    if (data[0] === KIND.changes) Y.applyUpdate(doc, rest, socket)
    else socket.send(message(KIND.changes, Y.encodeStateAsUpdate(doc, rest)))
  })
}

export async function yjsSide(): Promise<Side> {
  const kept = new Y.Doc()
  const sockets = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  sockets.on('connection', (socket) => {
    exchange(kept, socket)
    socket.send(message(KIND.has, Y.encodeStateVector(kept)))
  })
  const url = `ws://127.0.0.1:${await portOf(sockets)}`
  return {
    name: 'yjs',
    bundled: "export * from 'yjs'",
    open: async () => open(url),
    async fill(count) {
      kept.transact(() => write(kept, 0, count))
      return Promise.resolve()
    },
    async close() {
      for (const socket of sockets.clients) socket.terminate()
      await new Promise<void>((resolve) => {
        sockets.close(() => resolve())
      })
    },
  }
}

function write(doc: Y.Doc, from: number, count: number): void {
  const map = doc.getMap<string>(MAP)
  for (let i = from; i < from + count; i++) map.set(nameOf(i), textOf(i))
}

async function open(url: string): Promise<BenchDevice> {
  const doc = new Y.Doc()
  let receivedBytes = 0
  const connect = async (): Promise<WebSocket> => {
    const socket = new WebSocket(url)
    socket.on('message', (data: Buffer) => (receivedBytes += data.length))
    exchange(doc, socket)
    await once(socket, 'open')
    socket.send(message(KIND.has, Y.encodeStateVector(doc)))
    return socket
  }
  let socket = await connect()
  const count = (): number => doc.getMap(MAP).size
  return {
    count,
    get receivedBytes() {
      return receivedBytes
    },
    async writeOffline(from, many) {
      socket.terminate()
      write(doc, from, many)
      socket = await connect()
    },
    until: async (many) => untilTrue(() => count() >= many),
    async close() {
      socket.terminate()
      return Promise.resolve()
    },
  }
}
