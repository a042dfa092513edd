/** Rewords the library's errors and hints for the command line, where options are flags. */

/** Whole phrases, so that a key or a path that a message quotes stays as it is. */
const PHRASES: readonly (readonly [library: string | RegExp, cli: string])[] = [
  [/, or the options? `\w+`(?: and `\w+`)?(?: of `tls`)?/, ''],
  [', which `Skein.start` takes in `client`', ''],
  [/ The `cause` is [^.]+\./, ''],
  ['`scan` reads page by page', '--limit N, or a longer prefix'],
  ['without `atMostStaleMs`', 'without --at-most-stale'],
  [/, or `ignore(?:Value|Lease)`/, ''],
  [': `ignoreValue` and `ignoreLease` keep what is there', ''],
  [': `codecs.bytes` reads any', ''],
  [/Open the space with its `kind`, or use/, 'Use'],
  [/, or pass `acrossPartitions: true` to `txn` or `getMany`/, ''],
  ['push with `afterActive`, or wait', 'wait'],
  ['Push with keepResult.', 'Let the program that pushes the job keep its result.'],
  ['needs the option clusterKey', 'needs --cluster-key-file'],
  ['need the option tls with requestClientCert: true', 'need --client-cert-auth'],
  [/^listenSpaces: /, '--listen-space: '],
  [/^ttlSeconds must /, 'the TTL in seconds must '],
  [/^since must be a time after 1970, and withinMs at least 0/, 'the time must be after 1970'],
  [/^withinMs must be above 0, and finite/, 'the duration must be above 0'],
  [/^min, max and shrinkAfterMs must /, '--min, --max and --shrink-after must '],
  [/; open it as client\.space\(.*?\}\)/, '; get, put, del, watch and backup do'],
]

export function withFlags(text: string): string {
  return PHRASES.reduce((reworded, [library, cli]) => reworded.replace(library, cli), text)
}
