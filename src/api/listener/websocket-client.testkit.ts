/**
 * Connects over WebSockets as a page in a browser does, in any world, so that Skein's client can be tested over them.
 */
import { concatBytes, EMPTY, latin1, ok } from '../../platform/base/index.ts'
import { clientFrame, serverFrames, upgradeFields, upgradeRequest } from '../../protocol/http/websocket.testkit.ts'
import type { Address, Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'

/** The same world, but its connections are WebSockets. */
export function throughWebSockets(world: World): World {
  const { network } = world
  return {
    ...world,
    network: {
      listen: (...all) => network.listen(...all),
      dial: (address, options, opened) =>
        network.dial(address, options, (result) =>
          result.ok ? openSocket(result.value, address, (inner) => opened(ok(inner))) : opened(result),
        ),
    },
  }
}

function openSocket(
  outer: Connection,
  address: Address,
  open: (inner: Connection) => ConnectionHandlers | undefined,
): ConnectionHandlers {
  let handlers: ConnectionHandlers | undefined
  let rest: Uint8Array = EMPTY
  outer.write(upgradeRequest(upgradeFields(address)))
  const inner: Connection = {
    localAddress: outer.localAddress,
    remoteAddress: outer.remoteAddress,
    tlsIdentity: undefined,
    certificateProblem: () => undefined,
    write: (sent) => outer.write(clientFrame(2, sent)),
    bufferedBytes: () => outer.bufferedBytes(),
    pause: () => outer.pause(),
    resume: () => outer.resume(),
    close: () => outer.close(),
    reset: () => outer.reset(),
  }
  return {
    onData(bytes) {
      rest = concatBytes([rest, bytes])
      if (handlers === undefined) {
        const end = latin1(rest).indexOf('\r\n\r\n')
        if (end < 0) return
        if (!latin1(rest).startsWith('HTTP/1.1 101 ')) throw new Error(latin1(rest))
        rest = rest.subarray(end + 4)
        handlers = open(inner)
      }
      const read = serverFrames(rest)
      rest = read.rest
      for (const { opcode, payload } of read.frames) if (opcode === 2) handlers?.onData(payload)
    },
    onDrain: () => handlers?.onDrain(),
    onClose: (reason) => handlers?.onClose(reason),
  }
}
