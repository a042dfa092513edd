/**
 * A plain HTTP GET, for instance of a server's metrics. It uses the World's network, so it also works in a browser,
 * over its WebSocket.
 */
import { text } from '../platform/base/index.ts'
import { createHttpGet } from '../protocol/http/index.ts'
import type { Address, TlsOptions, World } from '../platform/world/index.ts'

export type HttpTextRequest = {
  readonly address: Address
  readonly path: string
  readonly tls?: TlsOptions | undefined
  readonly timeoutMs: number
  readonly maxBytes: number
}

/** Sends a GET and resolves with the response body, or undefined on a timeout or any status but 200. */
export function httpGetText(
  world: Pick<World, 'network' | 'clock'>,
  asked: HttpTextRequest,
): Promise<string | undefined> {
  const { address, path, tls, timeoutMs, maxBytes } = asked
  return new Promise((resolve) => {
    let giveUp = (): void => resolve(undefined)
    const timer = world.clock.setTimer(timeoutMs, () => giveUp())
    const end = (answer: string | undefined): void => {
      timer.cancel()
      resolve(answer)
    }
    world.network.dial(address, { timeoutMs, ...(tls !== undefined && { tls }) }, (dialled) => {
      if (!dialled.ok) {
        end(undefined)
        return undefined
      }
      const connection = dialled.value
      giveUp = () => {
        connection.reset()
        resolve(undefined)
      }
      const scheme = tls === undefined ? 'http' : 'https'
      const http = createHttpGet({ path, authority: address, scheme, maxBytes }, (answer) => {
        end(answer.ok ? text(answer.value) : undefined)
        connection.close()
      })
      const flush = (): void => {
        for (let bytes = http.takeOutput(); bytes !== undefined; bytes = http.takeOutput()) connection.write(bytes)
      }
      flush()
      return {
        onData(bytes) {
          http.receive(bytes, world.clock.monotonicMs())
          flush()
        },
        onDrain: () => undefined,
        onClose: () => http.closed(),
      }
    })
  })
}
