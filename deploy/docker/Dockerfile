# One Skein server. Build from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t skein .
# Node.js is process 1: it hears SIGTERM itself, hands leadership over and ends, and starts no children that need reaping.
FROM node:24-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
# lmdb comes built for the platform in a package of its own: no install script runs.
RUN npm ci --ignore-scripts
COPY tsconfig.json LICENSE ./
COPY scripts ./scripts
COPY src ./src
COPY web ./web
COPY test ./test
COPY bench ./bench
COPY examples ./examples
# The drivers of `skein import` and `skein export` stay, at their locked versions: nobody can install them in the image.
RUN npm run build \
  && npm pkg set 'dependencies.ioredis=*' 'dependencies.pg=*' \
  && npm pkg delete devDependencies.ioredis devDependencies.pg \
  && npm prune --omit=dev --ignore-scripts \
  && find dist/src -name '*.test.*' -delete -o -name '*.testkit.*' -delete

FROM node:24-slim
ENV NODE_ENV=production
COPY --from=build /build/package.json /build/LICENSE /opt/skein/
COPY --from=build /build/node_modules /opt/skein/node_modules
COPY --from=build /build/dist/lib /opt/skein/dist/lib
COPY --from=build /build/dist/src /opt/skein/dist/src
COPY --from=build /build/dist/console /opt/skein/dist/console
COPY deploy/docker/healthcheck.mjs /opt/skein/healthcheck.mjs
RUN chmod 755 /opt/skein/dist/src/cli/main.js \
  && ln -s /opt/skein/dist/src/cli/main.js /usr/local/bin/skein \
  && install -d -o node -g node -m 700 /var/lib/skein
# The user node of the base image, as a number, so that Kubernetes can see that it is not root.
USER 1000:1000
WORKDIR /var/lib/skein
VOLUME /var/lib/skein
EXPOSE 7701
STOPSIGNAL SIGTERM
# A server that reads a long log after a crash answers late, and is not restarted for that.
HEALTHCHECK --interval=10s --timeout=3s --start-period=300s --retries=3 CMD ["node", "/opt/skein/healthcheck.mjs"]
ENTRYPOINT ["skein"]
CMD ["help", "server"]
