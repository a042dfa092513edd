/** tinybase stores, synced through its WebSocket server. The server keeps no data, so one client stays connected. */
import { createMergeableStore, type MergeableStore } from 'tinybase'
import { createWsSynchronizer } from 'tinybase/synchronizers/synchronizer-ws-client'
import { createWsServer } from 'tinybase/synchronizers/synchronizer-ws-server'
import { WebSocket, WebSocketServer } from 'ws'
import { nameOf, textOf, untilTrue, type BenchDevice, type Side } from './side.ts'
import { portOf } from './yjs-side.ts'

const TABLE = 'notes'

export async function tinybaseSide(): Promise<Side> {
  const sockets = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  const server = createWsServer(sockets)
  const url = `ws://127.0.0.1:${await portOf(sockets)}`
  const kept = createMergeableStore()
  const first = await connect(kept, url)
  return {
    name: 'tinybase',
    bundled: [
      "export { createMergeableStore } from 'tinybase'",
      "export { createWsSynchronizer } from 'tinybase/synchronizers/synchronizer-ws-client'",
      "export { createIndexedDbPersister } from 'tinybase/persisters/persister-indexed-db'",
    ].join('\n'),
    open: async () => open(url),
    async fill(count) {
      kept.transaction(() => write(kept, 0, count))
      return Promise.resolve()
    },
    async close() {
      await first.end()
      await server.destroy()
    },
  }
}

type Connected = { readonly receivedBytes: () => number; readonly end: () => Promise<void> }

async function connect(store: MergeableStore, url: string): Promise<Connected> {
  let receivedBytes = 0
  const socket = new WebSocket(url)
  socket.on('message', (data: Buffer) => (receivedBytes += data.length))
  const synchronizer = await createWsSynchronizer(store, socket)
  await synchronizer.startSync()
  return {
    receivedBytes: () => receivedBytes,
    async end() {
      await synchronizer.destroy()
    },
  }
}

function write(store: MergeableStore, from: number, count: number): void {
  for (let i = from; i < from + count; i++) store.setCell(TABLE, nameOf(i), 'text', textOf(i))
}

async function open(url: string): Promise<BenchDevice> {
  const store = createMergeableStore()
  let connected = await connect(store, url)
  let before = 0
  const count = (): number => store.getRowCount(TABLE)
  return {
    count,
    get receivedBytes() {
      return before + connected.receivedBytes()
    },
    async writeOffline(from, many) {
      before += connected.receivedBytes()
      await connected.end()
      write(store, from, many)
      connected = await connect(store, url)
    },
    until: async (many) => untilTrue(() => count() >= many),
    close: async () => connected.end(),
  }
}
