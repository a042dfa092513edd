/**
 * The HTTP API of the notary, a transparency log of a space's changes. Responses are signed or verifiable and contain
 * only hashes, so they need no authentication and allow any origin.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { toHex } from '../../platform/base/index.ts'
import type { Journal } from '../../ops/notary/index.ts'

/** How long a proof request waits for its revision to be signed, since it often follows right after the write. */
const WAIT_MS = 10_000
const MAX_WAITING = 1_000

type HttpResult = readonly [status: number, text: string]

export interface NotaryApi {
  readonly server: Server
  /** Wakes the requests that wait for newly signed revisions. */
  onSigned(): void
}

export function createNotaryApi(journal: Journal, key: string): NotaryApi {
  const waiting = new Set<() => void>()

  /** Resolves once the notary has signed `revision`, has closed its log for good, or `WAIT_MS` has passed. */
  const untilSigned = async (revision: number): Promise<void> => {
    if (journal.revision >= revision || journal.note.ended !== undefined || waiting.size >= MAX_WAITING) return
    await new Promise<void>((resolve) => {
      const check = (isLate: boolean): void => {
        if (!isLate && journal.revision < revision && journal.note.ended === undefined) return
        clearTimeout(timer)
        waiting.delete(onSigned)
        resolve()
      }
      const onSigned = (): void => check(false)
      const timer = setTimeout(() => check(true), WAIT_MS)
      waiting.add(onSigned)
    })
  }

  const prove = async (revision: number, leaf: string): Promise<HttpResult> => {
    const { first } = journal.note
    if (revision < first) return [404, `this notary has seen changes from revision ${first} on, and not ${revision}`]
    await untilSigned(revision)
    for await (const { hash, index } of journal.between(revision, revision))
      if (toHex(hash) === leaf) return [200, await journal.prove(index)]
    if (journal.revision >= revision)
      return [404, `at revision ${revision} the space had no change with this key and this value`]
    const { ended } = journal.note
    return ended === undefined
      ? [503, `revision ${revision} has not been signed yet; the newest one is ${journal.revision}`]
      : [404, `the tree has ended before revision ${revision}: ${ended}`]
  }

  const route = async (url: URL): Promise<HttpResult> => {
    const numberOf = (name: string): number | undefined => {
      const digits = url.searchParams.get(name) ?? ''
      return /^\d{1,15}$/.test(digits) ? Number(digits) : undefined
    }
    switch (url.pathname) {
      case '/key':
        return [200, `${key}\n`]
      case '/checkpoint':
        return [200, journal.checkpoint]
      case '/extension': {
        const oldSize = numberOf('old')
        if (oldSize === undefined) return [400, 'write /extension?old=NUMBER']
        return oldSize > journal.size
          ? [409, `it has signed ${journal.size} changes, and not yet ${oldSize}`]
          : [200, await journal.extend(oldSize)]
      }
      case '/proof': {
        const revision = numberOf('revision')
        const leaf = url.searchParams.get('leaf') ?? ''
        if (revision === undefined || !/^[0-9a-f]{64}$/.test(leaf))
          return [400, 'write /proof?revision=NUMBER&leaf=HASH, with the hash of the change in 64 hex digits']
        return prove(revision, leaf)
      }
      default:
        return [404, 'a notary answers /key, /checkpoint, /extension?old= and /proof?revision=&leaf=']
    }
  }

  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const isRead = request.method === 'GET' || request.method === 'HEAD'
    const url = URL.parse(request.url ?? '', 'http://notary')
    const [status, text] = !isRead || url === null ? [400, 'a notary only answers GET'] : await route(url)
    response.writeHead(status, {
      'content-type': 'text/plain; charset=utf-8',
      'access-control-allow-origin': '*',
      'cache-control': 'no-store',
    })
    response.end(text.endsWith('\n') ? text : `${text}\n`)
  }
  const server = createServer((request, response) => {
    serve(request, response).catch((error: unknown) => {
      // An unexpected failure, such as a disk error, gets 500: a 404 would claim that the change is not in the log.
      response.writeHead(500).end(`${error instanceof Error ? error.message : String(error)}\n`)
    })
  })
  return {
    server,
    onSigned() {
      for (const check of waiting) check()
    },
  }
}
