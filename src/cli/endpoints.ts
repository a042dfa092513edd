/**
 * Resolves a command's endpoints, in order of precedence: `--endpoints`, `SKEIN_ENDPOINTS`, the cluster or the
 * embedded store in the `--data` directory, the default ports.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { addressesOf, DEFAULT_PORT, DEFAULT_SERVERS, readClusterFile } from '../ops/node/supervisor/index.ts'
import { refuse } from '../platform/base/index.ts'
import { servedAddressOf, variable } from '../platform/world/node/index.ts'
import { usage } from './exit.ts'
import { DEFAULT_DATA } from './command-name.ts'
import { option, type OptionSpecs, type Parsed } from './options.ts'

/** Returns the `--data` directory. Rejects an empty name, which usually comes from an unset shell variable. */
export function dataDirectory(parsed: Parsed, fallback: string = DEFAULT_DATA): string {
  const option = parsed.text('data')
  return option === '' ? usage('--data must name a directory, but it is empty') : (option ?? fallback)
}

export const DATA_OPTION: OptionSpecs = {
  data: option('DIR', `directory of a local cluster (default ${DEFAULT_DATA})`),
}

export type Endpoints = {
  readonly addresses: readonly string[]
  readonly from: 'option' | 'environment' | 'data' | 'store' | 'default'
  /** The local cluster's directory, through which its supervisor can be reached. */
  readonly directory: string | undefined
}

export async function findEndpoints(parsed: Parsed): Promise<Endpoints> {
  const option = parsed.text('endpoints')
  if (option !== undefined) return { addresses: parseEndpoints(option), from: 'option', directory: undefined }
  const directory = dataDirectory(parsed)
  // A list may have a line for each endpoint.
  const listed = { SKEIN_ENDPOINTS: process.env['SKEIN_ENDPOINTS']?.trim().replaceAll(/[\r\n]+/g, ',') }
  const environment = variable('SKEIN_ENDPOINTS', listed)
  if (environment !== undefined && parsed.text('data') === undefined) {
    return { addresses: parseEndpoints(environment, 'SKEIN_ENDPOINTS'), from: 'environment', directory: undefined }
  }
  const cluster = readClusterFile(directory)
  if (cluster !== undefined) return { addresses: addressesOf(cluster), from: 'data', directory }
  if (parsed.text('data') !== undefined) {
    if (existsSync(join(directory, 'identity.json'))) return endpointsOfStore(directory)
    usage(`${directory} holds no cluster: there is no ${join(directory, 'cluster.json')}`)
  }
  return {
    addresses: addressesOf({ port: DEFAULT_PORT, servers: DEFAULT_SERVERS }),
    from: 'default',
    directory: undefined,
  }
}

async function endpointsOfStore(directory: string): Promise<Endpoints> {
  const address = await servedAddressOf(directory)
  if (address === undefined)
    refuse(
      'unreachable',
      `no process serves the store in ${directory} through Skein.open`,
      'Start the application. Name any other server, also one with singleProcess, with --endpoints HOST:PORT.',
    )
  const reachable = address.replace(/^0\.0\.0\.0:/, '127.0.0.1:').replace(/^\[::\]:/, '[::1]:')
  return { addresses: [reachable], from: 'store', directory }
}

export function parseEndpoints(text: string, variableName?: string): string[] {
  const sourceText = variableName === undefined ? '' : ` in ${variableName}`
  const addresses = text
    .split(',')
    .map((item) => item.trim().replace(/^http:\/\//, ''))
    .filter((item) => item !== '')
  for (const address of addresses) {
    if (address.startsWith('https://'))
      usage(`write ${address.slice('https://'.length)} instead of ${address}${sourceText}, and give --tls-ca`)
    const port = Number(/^(?:\[[0-9a-fA-F:.]+\]|[^:[\]/]+):(\d{1,5})$/.exec(address)?.[1])
    if (!(port >= 1 && port <= 65_535))
      usage(`${JSON.stringify(address)}${sourceText} is not an endpoint; write HOST:PORT, for instance 127.0.0.1:7701`)
  }
  if (addresses.length === 0) usage(`${variableName ?? '--endpoints'} names no server`)
  return addresses
}

/** Shortens addresses with consecutive ports to `127.0.0.1:7701 to 7705`. */
export function brief(addresses: readonly string[]): string {
  const first = addresses[0] as string
  const last = addresses.at(-1) as string
  if (addresses.length < 3) return addresses.join(', ')
  const split = (address: string): [string, number] => {
    const colon = address.lastIndexOf(':')
    return [address.slice(0, colon), Number(address.slice(colon + 1))]
  }
  const [host, port] = split(first)
  const areConsecutive = addresses.every((address, i) => address === `${host}:${port + i}`)
  return areConsecutive ? `${first} to ${split(last)[1]}` : addresses.join(', ')
}
