/** Simulated HTTP transport of offline clients: posts JSON and streams the response line by line, as in a browser. */
import { latin1, text, utf8 } from '../../platform/base/index.ts'
import type { RequestLines } from '../../client/offline/index.ts'
import type { Address, World } from '../../platform/world/index.ts'

const DIAL_MS = 3_000
const HEAD_END = '\r\n\r\n'

/**
 * Creates an offline client's HTTP transport over the simulated network. `addressOf` returns the server to call, or
 * undefined while offline.
 */
export function askSimulated(
  { network, clock }: Pick<World, 'network' | 'clock'>,
  addressOf: () => Address | undefined,
): RequestLines {
  return ({ url, token, body }, { onLine, onEnd }) => {
    let isOver = false
    let close = (): void => undefined
    const end = (status: number | undefined, why: string): void => {
      if (isOver) return
      isOver = true
      close()
      onEnd(status, why)
    }
    const address = addressOf()
    // `fetch` fails on a header with a line break just as it does without a network.
    if (address === undefined || /[\r\n]/.test(token)) {
      const later = clock.setTimer(1, () => end(undefined, 'no server was reached'))
      return () => {
        isOver = true
        later.cancel()
      }
    }
    network.dial(address, { timeoutMs: DIAL_MS }, (opened) => {
      if (!opened.ok) {
        end(undefined, opened.error.message)
        return undefined
      }
      const connection = opened.value
      close = () => connection.reset()
      if (isOver) close()
      const bytes = utf8(body)
      const fields = `host: ${address}\r\nauthorization: Bearer ${token}\r\ncontent-length: ${bytes.length}\r\n`
      // HTTP/1.0 avoids chunked encoding: the response ends when the connection closes.
      connection.write(utf8(`POST ${url} HTTP/1.0\r\n${fields}\r\n`))
      connection.write(bytes)
      let held = ''
      let status: number | undefined
      const onProgress = (): void => {
        const headEnd = held.indexOf(HEAD_END)
        if (status === undefined && headEnd !== -1) {
          status = Number(held.split(' ', 2)[1])
          held = held.slice(headEnd + HEAD_END.length)
        }
        if (status === undefined) return
        const lines = held.split('\n')
        held = lines.pop() ?? ''
        for (const line of lines) if (!isOver) onLine(text(Uint8Array.from(line, (one) => one.charCodeAt(0))))
      }
      return {
        onData(part) {
          held += latin1(part)
          onProgress()
        },
        onDrain() {},
        onClose() {
          if (held !== '' && status !== undefined && !isOver) onLine(held)
          end(status, 'the connection was closed')
        },
      }
    })
    return () => {
      isOver = true
      close()
    }
  }
}
