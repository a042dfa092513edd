export default {
  output: 'standalone',
  serverExternalPackages: ['skein'],
  // Otherwise Next.js takes the checkout around this folder for a monorepo.
  outputFileTracingRoot: import.meta.dirname,
  experimental: { serverActions: { bodySizeLimit: '10mb' } },
}
