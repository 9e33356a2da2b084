# The CommitLog's administrator under `quorate up`, for `quorate kafka` and the console.
apiVersion: v1
kind: Secret
metadata: { name: events }
stringData: { admin: only-for-this-laptop }
