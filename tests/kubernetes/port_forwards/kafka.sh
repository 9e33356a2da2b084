$k create secret generic users --from-literal admin=swordfish --from-literal guest=marlin
create CommitLog 'brokers: 3, auth: { usersSecretName: users, superUsers: ["User:admin"] }'

seq -f %0999g 50000 >large
$q kafka produce large <large
$q kafka tail large --all | sort | cmp - large
fails_with AUTHORIZATION $q kafka --user guest produce large </dev/null

create_user kafka
grant list commitlogs,pods
grant get configmaps,secrets
eventually fails_with pods/portforward $as_user kafka produce large </dev/null

# One producer and one consumer outlive every broker. Each record arrives once.
echo 0:0 | $q kafka produce lines --keys :
$q kafka tail lines --all --follow >followed &
for ordinal in 0 1 2; do
  kill_pod fwd-clg-$ordinal >&2
  seq $((ordinal * 100 + 1)) $((ordinal * 100 + 100)) | sed 's/.*/&:&/'
  eventually is_ready fwd-clg-$ordinal
done | $q kafka produce lines --keys :
has_all() { sort -n followed | cmp -s - <(seq 0 300); }
eventually has_all
$q kafka verify
$k delete commitlog fwd
