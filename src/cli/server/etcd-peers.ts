/**
 * Translates etcd's flags for peers and for the initial cluster. As in etcd, a stored identity overrides the initial
 * ones: kubeadm leaves every member with the list that was current when it joined.
 */
import type { BootstrapMember, Identity, KeyHandover, ListenUrl, PeerListener } from '../../cluster/member/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { isLoopback } from '../../platform/world/index.ts'
import { usage } from '../exit.ts'
import { parseOptions } from '../options.ts'
import type { Translated } from './etcd-flags.ts'
import { integerOf, invalid, textOf, word, type Values } from './etcd-settings.ts'
import { PEER_TLS, tlsWords } from './etcd-tls.ts'
import { parseUrl, reachable, urlsOf } from './etcd-urls.ts'
import { TLS_OPTIONS, tlsOf } from './server-tls.ts'

/** What a data directory holds. */
export type Stored = { readonly identity: Identity | undefined; readonly hasKey: boolean }

export type Peering = {
  /** The arguments for `skein server`. */
  readonly words: readonly string[]
  /** Undefined if the server has no peer URL. */
  readonly peers?: PeerListener
  readonly warnings: readonly string[]
}

/** The names in `--initial-cluster`, which lists a member once for each of its peer URLs. */
export function initialNames(values: Values): ReadonlySet<string> {
  const entries = textOf(values, 'initial-cluster')?.split(',') ?? []
  return new Set(entries.flatMap((entry) => entry.trim().split('=', 1)[0] || []))
}

/** Whether a server has ever had a peer. */
const hasJoined = (identity: Identity | undefined): boolean =>
  identity !== undefined && (identity.joined || identity.peers.size > 0)

export function peeringOf(server: Pick<Translated, 'name' | 'address' | 'settings'>, stored: Stored): Peering {
  const {
    name,
    address,
    settings: { values },
  } = server
  const keyWords = ['cluster-key-file', 'accept-cluster-key-file'].flatMap((flag) => word(flag, textOf(values, flag)))
  const alone = { words: [`--cluster=${name}=${address}`, ...keyWords], warnings: [] }
  const listsOthers = initialNames(values).size > 1
  if (textOf(values, 'listen-peer-urls') === undefined)
    return listsOthers ? usage('--initial-cluster names several members, which needs --listen-peer-urls') : alone
  try {
    const peering = withPeerUrls(values, name, stored)
    return { ...peering, words: [...peering.words, ...keyWords] }
  } catch (error) {
    const { identity } = stored
    const hasOthers = listsOthers || hasJoined(identity) || (identity?.bootstrap.length ?? 0) > 1
    if (hasOthers || !(error instanceof SkeinError)) throw error
    // A single server needs no peer URL, and 0.4.0 started with any flags for peers.
    return { ...alone, warnings: [`the peer URL stays closed, so no member can join: ${error.message}`] }
  }
}

function withPeerUrls(values: Values, name: string, { identity, hasKey }: Stored): Peering {
  const tls = peerTlsOf(values)
  const checked = (flag: string, url: ListenUrl): string => {
    if (url.hasTls === (tls !== undefined)) return url.address
    return usage(
      `--${flag} says ${url.hasTls ? 'https, which needs --peer-cert-file and --peer-key-file' : 'http, but there is a --peer-cert-file'}`,
    )
  }
  const addressesOf = (flag: string): readonly string[] => urlsOf(values, flag).map((url) => checked(flag, url))
  const [first = invalid(values, 'listen-peer-urls', 'like http://127.0.0.1:2380'), ...extra] =
    addressesOf('listen-peer-urls')
  const entries = initialEntries(values).map((entry) => ({
    name: entry.name,
    address: checked('initial-cluster', entry.url),
  }))
  const listedAt = entries.filter((entry) => entry.name === name).map((entry) => entry.address)
  const [advertised = listedAt[0] ?? first] = addressesOf('initial-advertise-peer-urls')
  const { address } = reachable({ address: advertised, hasTls: false })
  if (identity === undefined && initialNames(values).size > 1 && !listedAt.includes(address))
    usage(`--initial-cluster must list this member, ${name}, with its advertised peer address ${address}`)
  const others = othersOf(name, entries, identity)
  const joins = identity === undefined ? values.get('initial-cluster-state') === 'existing' : hasJoined(identity)
  const sharesKey = values.get(PEER_TLS.auth) === 'true'
  if (others.length > 0 && !sharesKey && !hasKey && textOf(values, 'cluster-key-file') === undefined)
    usage(
      'several members need a cluster key: give each the same --cluster-key-file, from skein keygen, or --peer-client-cert-auth and --peer-trusted-ca-file',
    )
  const sources = others.map((other) => other.address)
  const keyHandover: KeyHandover = { sources, otherwise: joins ? 'time-out' : keyFallbackFor(name, others) }
  const list = [{ name, address }, ...others].map((member) => `${member.name}=${member.address}`)
  return {
    words: [
      // A server with a stored identity never contacts the addresses of `--join`.
      joins ? `--join=${identity === undefined ? sources.join() : address}` : `--cluster=${list.join()}`,
      `--advertise=${address}`,
      ...['heartbeat-interval', 'election-timeout'].flatMap((flag) => {
        const ms = integerOf(values, flag)
        return ms === undefined ? [] : word(flag, `${ms}ms`)
      }),
    ],
    peers: { listen: [first, ...extra], tls, ...(sharesKey && { keyHandover }) },
    warnings:
      tls === undefined
        ? [first, ...extra]
            .filter((address) => !isLoopback(address))
            .map((address) => `${address} has no TLS, and other machines may reach it`)
        : [],
  }
}

/** In a new cluster, the member whose name sorts first generates the cluster key. */
function keyFallbackFor(name: string, others: readonly BootstrapMember[]): KeyHandover['otherwise'] {
  return others.every((other) => name < other.name) ? 'generate' : 'wait'
}

function initialEntries(values: Values): readonly { readonly name: string; readonly url: ListenUrl }[] {
  const entries = textOf(values, 'initial-cluster')?.split(',') ?? []
  return entries
    .filter((entry) => entry.trim() !== '')
    .map((entry) => {
      const [, name, url = ''] = /^([^=]+)=(.*)$/.exec(entry.trim()) ?? []
      if (name === undefined)
        return invalid(values, 'initial-cluster', 'like a=https://10.0.0.1:2380,b=https://10.0.0.2:2380')
      return { name, url: parseUrl('initial-cluster', url) }
    })
}

/** The other initial members, each with its first address. Those of a stored identity are the ones that count. */
function othersOf(
  name: string,
  entries: readonly BootstrapMember[],
  identity: Identity | undefined,
): readonly BootstrapMember[] {
  const listed = entries.filter(
    (entry, index) => entries.findIndex((candidate) => candidate.name === entry.name) === index,
  )
  if (identity === undefined) return listed.length > 1 ? listed.filter((entry) => entry.name !== name) : []
  return identity.bootstrap
    .filter(({ id }) => id !== identity.member)
    .map((member) => listed.find((entry) => entry.name === member.name) ?? member)
}

function peerTlsOf(values: Values): PeerListener['tls'] {
  const cert = textOf(values, PEER_TLS.cert)
  if (cert === undefined && values.get('peer-auto-tls') === 'true')
    usage('skein etcd does not support --peer-auto-tls: give --peer-cert-file and --peer-key-file')
  if ((textOf(values, 'peer-client-cert-file') ?? cert) !== cert)
    usage('skein etcd does not support --peer-client-cert-file: members also present --peer-cert-file as clients')
  const words = tlsWords(values, PEER_TLS)
  if (cert === undefined) return undefined
  try {
    return tlsOf(parseOptions('server', words, TLS_OPTIONS), { hasOthers: true }).tls
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    // Name the flags that were given, not those that they were translated to.
    const renamed = (text: string): string =>
      text.replaceAll(/--tls-(cert|key|ca|crl)\b/g, (_, part: 'cert' | 'key' | 'ca' | 'crl') => `--${PEER_TLS[part]}`)
    throw new SkeinError({ ...failure(error.code, renamed(error.message)), hint: renamed(error.hint) })
  }
}
