/** Sends the page's fault injection commands to the supervisor. */
import type { BreakResponse, BreakCommand, BreakRequest, BreakState } from '../../../src/protocol/wire/index.ts'
import { BREAK_PATH } from '../../../src/protocol/wire/index.ts'

/** The secret comes from the URL fragment and is sent in the request body, to keep it out of URL logs. */
const secret = location.hash.slice(1)

/** Rejects with a human-readable message. */
export async function sendCommand(command: BreakCommand): Promise<BreakState> {
  const request: BreakRequest = { ...command, secret }
  const asked = await fetch(BREAK_PATH, { method: 'POST', body: JSON.stringify(request) }).catch(() => {
    throw new Error('skein up does not run any more.')
  })
  const response = (await asked.json()) as BreakResponse
  if (!response.ok) throw new Error(response.message)
  return response.state
}
