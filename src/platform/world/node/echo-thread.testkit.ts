/** A worker thread that echoes each connection's bytes, with backpressure. A message from the host makes it exit. */
import type { Connection, ConnectionHandlers } from '../index.ts'
import { insideThread, openNodeWorld } from './index.ts'

function echo(connection: Connection): ConnectionHandlers {
  return {
    onData(bytes) {
      if (!connection.write(bytes)) connection.pause()
    },
    onDrain: () => connection.resume(),
    onClose: () => undefined,
  }
}

const host = insideThread()
if (host !== undefined) {
  const world = openNodeWorld({ hostPort: host.hostPort, onFail: () => process.exit(1) })
  world.network.listen('127.0.0.1:0', {}, echo, (listening) => host.send(listening.ok && listening.value.address))
  host.onMessage(() => process.exit())
}
