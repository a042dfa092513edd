/** Surveys the cluster of a command from this machine, with what a local supervisor knows of its processes. */
import type { Client } from '../../client/index.ts'
import { memberAddresses, surveyCluster as surveyWith, type Survey, type Surveyor } from '../../ops/doctor/index.ts'
import { MAX_SMALL_CLUSTER, type ServerState } from '../../ops/health/index.ts'
import { scrape } from '../../ops/node/doctor/index.ts'
import { sendControlRequest, serverName } from '../../ops/node/supervisor/index.ts'
import type { CommandSession } from '../client-session.ts'
import { flag, type OptionSpecs } from '../options.ts'

export const ALL_OPTION: OptionSpecs = {
  all: flag(`ask every server, also in a cluster of more than ${MAX_SMALL_CLUSTER}`),
}

const CLOCK: Surveyor['clock'] = {
  monotonicMs: () => performance.now(),
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms)
    return { cancel: () => clearTimeout(timer) }
  },
}

export const surveyorOf = ({ connect, options, endpoints }: Omit<CommandSession, 'world'>): Surveyor => ({
  clock: CLOCK,
  addresses: endpoints.addresses,
  connect: (addresses) => connect({ ...options, endpoints: addresses }),
  scrape: (address, timeoutMs) => scrape(address, options.tls, timeoutMs),
  processes: () => processesOf(endpoints.directory),
  nameAt: (index) => guessName(endpoints, index),
})

export const surveyCluster = (session: Omit<CommandSession, 'world'>, queriesAll = false): Promise<Survey> =>
  surveyWith(surveyorOf(session), queriesAll)

export const reachableAddresses = (client: Client, endpoints: readonly string[]): Promise<readonly string[]> =>
  memberAddresses(client, CLOCK, endpoints)

/** Guesses the name of the server at an endpoint: in a local cluster, S1, S2, … by the endpoint's position. */
function guessName({ from }: CommandSession['endpoints'], index: number): string {
  return from === 'data' || from === 'default' ? serverName(index) : '?'
}

/** Returns the supervisor's state of each server process by address, or an empty map without a supervisor. */
async function processesOf(
  directory: string | undefined,
): Promise<ReadonlyMap<string, { readonly name: string; readonly state: ServerState }>> {
  if (directory === undefined) return new Map()
  const response = await sendControlRequest(directory, { command: 'list' }).catch(() => undefined)
  return new Map((response?.servers ?? []).map((server) => [server.address, server]))
}
