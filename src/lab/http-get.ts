/** HTTP GET against a simulated server, as a health probe or metrics scraper would send it. */
import { text, utf8 } from '../platform/base/index.ts'
import type { Address, TlsOptions, World } from '../platform/world/index.ts'

const TIMEOUT_MS = 1_000

export type HttpReply = { readonly status: number; readonly body: string }

/**
 * Sends an HTTP GET over the simulated network. `onReply` gets undefined if no complete response arrives within a
 * second.
 */
export function httpGet(
  { network, clock }: Pick<World, 'network' | 'clock'>,
  address: Address,
  path: string,
  onReply: (reply: HttpReply | undefined) => void,
  tls?: TlsOptions,
): void {
  network.dial(address, { timeoutMs: TIMEOUT_MS, ...(tls && { tls }) }, (opened) => {
    if (!opened.ok) {
      onReply(undefined)
      return undefined
    }
    const connection = opened.value
    let answer = ''
    const timer = clock.setTimer(TIMEOUT_MS, () => connection.reset())
    connection.write(utf8(`GET ${path} HTTP/1.1\r\nhost: server\r\nconnection: close\r\n\r\n`))
    return {
      onData: (bytes) => void (answer += text(bytes)),
      onDrain() {},
      onClose(reason) {
        timer.cancel()
        const [head = '', body] = answer.split('\r\n\r\n')
        onReply(reason !== undefined || body === undefined ? undefined : { status: Number(head.split(' ')[1]), body })
      },
    }
  })
}
