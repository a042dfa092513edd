/** Parses and validates `HOST:PORT` addresses, with IPv6 hosts in brackets. */
import type { Address } from './network.ts'

export type HostPort = { readonly host: string; readonly port: number }

/** Returns undefined unless `address` is a host, a colon and a port from 0 to 65535. */
export function parseAddress(address: Address): HostPort | undefined {
  const match = /^(?:\[([0-9a-fA-F:.%\w]+)\]|([^\s:[\]/]+)):(\d{1,5})$/.exec(address)
  if (match === null) return undefined
  const port = Number(match[3])
  if (port > 65535) return undefined
  return { host: match[1] ?? match[2] ?? '', port }
}

/** Returns an error message with a suggested fix for an invalid address, or undefined. */
export function addressProblem(address: unknown): string | undefined {
  if (typeof address !== 'string')
    return `an address must be a HOST:PORT string, not ${address === null ? 'null' : typeof address}`
  if (address === '') return 'an address is empty: check for an extra comma'
  const quoted = JSON.stringify(address)
  if (address !== address.trim()) return `the address ${quoted} has leading or trailing whitespace: remove it`
  if (address.includes(',')) return `${quoted} contains several addresses: pass an array with one string for each`
  const [, ipv6Host, port] = /^([\da-f]*:[\da-f:.]*):(\d+)$/i.exec(address) ?? []
  if (ipv6Host !== undefined) return `an IPv6 address needs brackets: write [${ipv6Host}]:${port} instead of ${address}`
  if (parseAddress(address) !== undefined) return undefined
  const portText = /:(\d+)$/.exec(address)?.[1]
  if (Number(portText) > 65_535) return `${quoted} has the port ${portText}, but the maximum is 65535`
  return `${quoted} is not an endpoint; write HOST:PORT, for instance 127.0.0.1:7701`
}

export function formatAddress(host: string | undefined, port: number | undefined): Address {
  if (host === undefined || port === undefined) return '?:0'
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** The path in an address `unix:/PATH`. Only Skein itself uses such addresses. */
export function socketPathOf(address: Address): string | undefined {
  return address.startsWith('unix:/') ? address.slice('unix:'.length) : undefined
}

/** Whether an address can only be reached from this machine. */
export function isLoopback(address: Address): boolean {
  if (socketPathOf(address) !== undefined) return true
  const host = parseAddress(address)?.host
  return host !== undefined && (host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host))
}

/** Whether a text is a host's name or IPv4 address, without a port. */
export function isHostName(text: unknown): text is string {
  return typeof text === 'string' && /^[\w.-]+$/.test(text)
}

/** Returns the `HOST:PORT` in a member's URL. */
export function addressOfUrl(url: string): Address {
  return url.replace(/^https?:\/\//, '').replace(/\/+$/, '')
}
