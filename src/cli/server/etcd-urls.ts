/** Parses etcd's lists of URLs, and translates those for clients and metrics. */
import type { Listeners, ListenUrl } from '../../cluster/member/index.ts'
import { parseAddress } from '../../platform/world/index.ts'
import { MAX_MEMBER_URL_BYTES, MAX_MEMBER_URLS } from '../../protocol/wire/index.ts'
import { usage } from '../exit.ts'
import { invalid, type Values } from './etcd-settings.ts'

export function parseUrl(flag: string, url: string): ListenUrl {
  const [, scheme, address = ''] = /^(https?):\/\/([^/]+)\/?$/.exec(url.trim()) ?? []
  if (scheme === undefined || parseAddress(address) === undefined || Buffer.byteLength(url) > MAX_MEMBER_URL_BYTES)
    usage(`--${flag} must be like http://127.0.0.1:2379, not ${JSON.stringify(url)}`)
  return { address, hasTls: scheme === 'https' }
}

/** The distinct URLs of a flag. */
export function urlsOf(values: Values, flag: string): readonly ListenUrl[] {
  const urls = (values.get(flag) ?? '').split(',').flatMap((url) => (url.trim() === '' ? [] : [parseUrl(flag, url)]))
  return [...new Map(urls.map((url) => [formatUrl(url), url])).values()]
}

const formatUrl = ({ address, hasTls }: ListenUrl): string => `${hasTls ? 'https' : 'http'}://${address}`

/** Replaces a wildcard address, which cannot be advertised, with loopback. */
export function reachable({ address, hasTls }: ListenUrl): ListenUrl {
  return { address: address.replace(/^(?:0\.0\.0\.0|\[::\]):/, '127.0.0.1:'), hasTls }
}

/** `listen` and `address` are the main listen and advertised addresses, which have TLS if the server has. */
export function clientUrlsOf(
  values: Values,
  hasTls: boolean,
): { readonly listen: string; readonly address: string; readonly listeners: Listeners } {
  const read = (flag: string): readonly ListenUrl[] => {
    const urls = urlsOf(values, flag)
    if (!hasTls && urls.some((url) => url.hasTls)) usage(`--${flag} says https, which needs --cert-file and --key-file`)
    return urls
  }
  const mainOf = (flag: string, urls: readonly ListenUrl[]): ListenUrl =>
    urls.find((url) => url.hasTls === hasTls) ?? usage(`--${flag} says http, but there is a --cert-file`)
  const listed = read('listen-client-urls')
  if (listed.length === 0 && values.has('listen-client-urls'))
    invalid(values, 'listen-client-urls', 'like http://127.0.0.1:2379')
  const listens = listed.length === 0 ? [{ address: '127.0.0.1:2379', hasTls }] : listed
  const main = mainOf('listen-client-urls', listens)
  const advertisedUrls = read('advertise-client-urls')
  if (advertisedUrls.length === 0 && listed.length > 0)
    usage('--listen-client-urls needs --advertise-client-urls, as in etcd')
  const advertised = (advertisedUrls.length === 0 ? [main] : advertisedUrls).map(reachable)
  return {
    listen: main.address,
    address: mainOf('advertise-client-urls', advertised).address,
    listeners: {
      clients: listens.filter((url) => url !== main),
      advertisedClientUrls: [...new Set(advertised.map(formatUrl))].slice(0, MAX_MEMBER_URLS),
      metrics: read('listen-metrics-urls'),
    },
  }
}
