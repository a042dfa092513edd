/** `fetch` requests whose responses are streamed line by line, in browsers and Node.js. */
const FAILED = 'no server was reached'

export type LinesRequest = {
  readonly url: string
  readonly token: string
  readonly body: string
}

export type Lines = {
  readonly onLine: (line: string) => void
  /** Called when the response ends. `status` is the HTTP status, or undefined if no complete response arrived. */
  readonly onEnd: (status: number | undefined, why: string) => void
}

/**
 * POSTs a request and streams the response by line. Returns a function that aborts it, after which no callback runs.
 */
export function fetchLines({ url, token, body }: LinesRequest, { onLine, onEnd }: Lines): () => void {
  const controller = new AbortController()
  const { signal } = controller
  const read = async (): Promise<number> => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const response = await fetch(url, { method: 'POST', headers, body, signal })
    const reader = response.body?.getReader()
    const decoder = new TextDecoder()
    const chunks: string[] = []
    for (;;) {
      const { done, value } = (await reader?.read()) ?? { done: true, value: undefined }
      const lines = decoder.decode(value, { stream: !done }).split('\n')
      // The last line is incomplete and continues in the next chunk.
      for (const line of lines.slice(0, -1)) {
        chunks.push(line)
        if (!signal.aborted) onLine(chunks.splice(0).join(''))
      }
      chunks.push(lines.at(-1) ?? '')
      if (done) break
    }
    const rest = chunks.join('')
    if (rest !== '' && !signal.aborted) onLine(rest)
    return response.status
  }
  read().then(
    (status) => {
      if (!signal.aborted) onEnd(status, status === 200 ? 'the server closed the connection' : 'refused')
    },
    () => {
      if (!signal.aborted) onEnd(undefined, FAILED)
    },
  )
  return () => controller.abort()
}
