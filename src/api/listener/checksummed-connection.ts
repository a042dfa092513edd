/**
 * Checksummed connections between servers' client ports, used without TLS. They carry HTTP/2, and every byte is
 * verified before delivery.
 */
import { concatBytes, ok } from '../../platform/base/index.ts'
import { createChecksumWriter, createChecksumReader, CHECKSUM_PREAMBLE } from '../../protocol/wire/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'

type WorldDeps = Pick<World, 'checksum' | 'diagnostics'>

/**
 * Wraps the raw connection `outer` in a checksummed one, which is passed to `open`. Returns the handlers for `outer`.
 * The preamble `beginning` is sent first.
 */
export function wrapChecksummed(
  { checksum, diagnostics }: WorldDeps,
  outer: Connection,
  open: (inner: Connection) => ConnectionHandlers | undefined,
  beginning?: Uint8Array,
): ConnectionHandlers | undefined {
  const recordsOf = createChecksumWriter(checksum)
  let first = beginning
  let isBroken = false
  const inner: Connection = {
    localAddress: outer.localAddress,
    remoteAddress: outer.remoteAddress,
    tlsIdentity: outer.tlsIdentity,
    certificateProblem: (rules) => outer.certificateProblem(rules),
    write(bytes) {
      const parts = recordsOf(bytes)
      let hasRoom = true
      for (const [i, part] of parts.entries()) {
        hasRoom = outer.write(first === undefined ? part : concatBytes([first, part]), i < parts.length - 1)
        first = undefined
      }
      return hasRoom
    },
    bufferedBytes: () => outer.bufferedBytes(),
    pause: () => outer.pause(),
    resume: () => outer.resume(),
    close: () => outer.close(),
    reset: () => outer.reset(),
  }
  const handlers = open(inner)
  if (handlers === undefined) return undefined
  const read = createChecksumReader(checksum, (bytes) => handlers.onData(bytes))
  return {
    onData(bytes) {
      if (isBroken || read(bytes)) return
      isBroken = true
      diagnostics.log('warn', 'bytes-changed', { server: outer.remoteAddress })
      outer.reset()
    },
    onDrain: () => handlers.onDrain(),
    onClose: (reason) => handlers.onClose(reason),
  }
}

/** Returns a World whose outgoing connections carry checksums, for dialling other servers' client ports. */
export function withChecksummedDials(world: World): World {
  const { network } = world
  return {
    ...world,
    network: {
      ...network,
      dial: (address, options, opened) =>
        network.dial(address, options, (result) =>
          result.ok
            ? wrapChecksummed(world, result.value, (inner) => opened(ok(inner)), CHECKSUM_PREAMBLE)
            : opened(result),
        ),
    },
  }
}
