/** Shows one server's value of the demo key in one space, with a button that writes through that server. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatDuration } from '../../../src/ops/health/index.ts'
import { SkeinError, text } from '../../../src/platform/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { BREAK_SPACES } from '../../../src/protocol/wire/index.ts'
import { usePolledRequest } from '../poll.ts'
import { needsLogin } from '../error-message.tsx'
import { clockTime } from '../units.ts'
import type { Kind } from './clients.ts'

const KEY = 'note'
const READ_MS = 1_000
const WRITE_MS = 3_000
const PACE = { everyMs: 1_000, times: 1 }

type Props = {
  readonly client: Client
  readonly server: string
  readonly kind: Kind
  /** Called if the server requires authentication, with the client that it has refused. */
  readonly onClosed: (refused: Client) => void
}

/** A serializable read, which shows this server's replica even if it is stale. */
async function read(client: Client, kind: Kind): Promise<readonly string[]> {
  if (kind === 'available')
    return client.space(BREAK_SPACES.available, { kind }).register(KEY).all({ timeoutMs: READ_MS })
  const found = await client.get(KEY, { serializable: true, timeoutMs: READ_MS })
  return found === undefined ? [] : [text(found.value)]
}

async function write(client: Client, kind: Kind, value: string): Promise<void> {
  if (kind === 'available')
    await client.space(BREAK_SPACES.available, { kind }).register(KEY).put(value, { timeoutMs: WRITE_MS })
  else await client.put(KEY, value, { timeoutMs: WRITE_MS })
}

function refusal(code: string, time: string, server: string): string {
  if (code === 'outcome-unknown') return `No answer after ${time}: it may still be written.`
  if (code === 'no-leader') return `Refused after ${time}: ${server} cannot reach a quorum.`
  if (code === 'permission-denied') return 'Refused: your user may not write here.'
  return `Refused after ${time}.`
}

export function Note({ client, server, kind, onClosed }: Props): JSX.Element {
  const poll = async (): Promise<readonly string[]> =>
    read(client, kind).catch((error: unknown) => {
      if (needsLogin(error)) onClosed(client)
      throw error
    })
  const { value, problem, refresh } = usePolledRequest(poll, [client, kind], PACE)
  const [outcome, setOutcome] = useState('')
  const [isWriting, setWriting] = useState(false)
  const writeHere = async (): Promise<void> => {
    const beganMs = performance.now()
    const took = (): string => formatDuration(performance.now() - beganMs)
    setWriting(true)
    try {
      await write(client, kind, `${server} at ${clockTime(Date.now())}`)
      setOutcome(`Written in ${took()}.`)
    } catch (error) {
      setOutcome(refusal(error instanceof SkeinError ? error.code : '', took(), server))
    }
    setWriting(false)
    refresh()
  }
  return (
    <>
      <p class={problem === undefined ? '' : 'old'}>{value?.join(' and ') || 'nothing yet'}</p>
      <button type="button" disabled={isWriting} onClick={() => void writeHere()}>
        Write here
      </button>
      <small role="status">{outcome}</small>
    </>
  )
}
